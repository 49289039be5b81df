// Creates sessions with the delivery implementation that matches their lifetime.

import { assert } from '@robustmq/stdx/assert';
import { CleanSessionDelivery } from '../../sessions/delivery/clean-session-delivery.js';
import { FIRST_PACKET_ID, nextRangeStart } from '../../sessions/delivery/packet-id-allocator.js';
import { PersistentSessionDelivery } from '../../sessions/delivery/persistent-session-delivery.js';
import { ReplayedOffsets } from '../../sessions/delivery/replayed-offsets.js';
import type { SavedInflight } from '../../sessions/delivery/saved-inflight.js';
import { withImportedQueue } from '../../sessions/state/imported-queue.js';
import { Session } from '../../sessions/state/session.js';
import type { RecoveredSession } from '../../sessions/state/session-log-recovery.js';
import { SessionRecordWriter, type StoredRecord } from '../../sessions/state/session-record-writer.js';
import type { StoredSession } from '../../sessions/state/session-store.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import { consumerOf, SessionContext, type SessionFactoryDeps } from './session-context.js';

/** The positions from which a restored session resumes. */
export interface RestoredPositions {
  /** The cursor in each message shard. */
  readonly positions: readonly number[];
  /** The cursors before a checkpoint has raised them to `positions`. Default: `positions`. */
  readonly committed?: readonly number[];
  readonly recovered: RecoveredSession | undefined;
  readonly saved?: SavedInflight | undefined;
  /** Ranges below the cursors that the previous broker had not delivered to the session. */
  readonly unread?: readonly UnreadRange[];
  /** For each message shard, the offset below which the previous broker may have sent unacknowledged messages. */
  readonly sentBelow?: readonly number[];
}

interface Origin {
  readonly lifetime: Session['lifetime'];
  readonly stored: PersistedSession | undefined;
}

export type PersistedSession = Omit<StoredSession, 'revision'> & Pick<StoredRecord, 'revision'>;

export class SessionFactory {
  readonly #deps: SessionFactoryDeps;
  /** Creates the writer for a session that has no record yet. */
  readonly #newWriter = (session: Session) => new SessionRecordWriter(this.#deps, session, undefined);
  readonly #transient = (session: Session) => new CleanSessionDelivery(session, this.#deps);

  constructor(deps: SessionFactoryDeps) {
    this.#deps = deps;
  }

  /** Creates a session whose cursors start at the last dispatched offsets. */
  create(clientId: string, lifetime: Session['lifetime']): Session {
    const positions = lifetime === 'transient' ? [] : this.#deps.dispatched.ends();
    const session = this.#make(clientId, { lifetime, stored: undefined }, { positions, recovered: undefined });
    session.beginnings = positions;
    if (lifetime === 'durable') session.isUntold = true;
    return session;
  }

  /** Restores a session from its stored state. */
  restore(stored: PersistedSession, found: RestoredPositions): Session {
    const { clientId, record } = stored;
    const { recovered, sentBelow } = found;
    // A record without start offsets belongs to a clean session that was stored only for its will.
    const lifetime = record.beginnings.length === 0 ? 'transient' : 'durable';
    const session = this.#make(clientId, { lifetime, stored }, found);
    session.interruptedAt = record.offlineSinceMs === undefined ? this.#deps.dispatched.ends() : sentBelow;
    if (recovered !== undefined) this.#deps.qos2Tracker.begin(session);
    // Release 0.8, which drops the packet id, does not record the restart of a replay.
    if (recovered?.replayed.length)
      session.replayed = new ReplayedOffsets(record.nextPacketId ? recovered.replayed : []);
    for (const [packetId, at] of recovered?.inbound ?? []) session.incoming.set(packetId, { kind: 'restored', at });
    for (const [packetId, content] of recovered?.contents ?? []) session.incoming.recordContent(packetId, content);
    return session;
  }

  consumerOf(clientId: string): string {
    return consumerOf(this.#deps.options.tenant, clientId);
  }

  /** A record without a packet id is from an import, or from a release that has used the first range. */
  #nextPacketIdOf(stored: PersistedSession | undefined): number {
    if (stored === undefined) return FIRST_PACKET_ID;
    return stored.record.nextPacketId ?? nextRangeStart(FIRST_PACKET_ID, this.#deps.options.inflightMax);
  }

  #make(
    clientId: string,
    { lifetime, stored }: Origin,
    { positions, committed = positions, unread = [], recovered, saved }: RestoredPositions,
  ): Session {
    const writer =
      stored === undefined
        ? this.#newWriter
        : (session: Session) => new SessionRecordWriter(this.#deps, session, stored);
    const isStored = stored !== undefined;
    if (lifetime === 'transient')
      return new Session({ clientId, isStored, writer, lifetime, delivery: this.#transient });
    assert(positions.length <= this.#deps.shards.ids.length, 'a cursor must be in a message shard');
    const deliveries = [...(recovered?.outbound.values() ?? [])];
    const nextPacketId = saved?.nextPacketId ?? this.#nextPacketIdOf(stored);
    const found = { positions, unread, deliveries, done: recovered?.done ?? [], saved, nextPacketId };
    const imported = stored?.record.imported;
    const from = imported ? { ...found, ...withImportedQueue(found, imported, committed[0] ?? 0) } : found;
    return new Session({
      clientId,
      isStored,
      writer,
      lifetime,
      delivery: (session) => new PersistentSessionDelivery(new SessionContext(this.#deps, session), from),
    });
  }
}
