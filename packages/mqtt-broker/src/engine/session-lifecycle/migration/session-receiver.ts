// The receiving side of session migration and adoption.
//
// Invariants:
//   - The session record names the owning broker and is updated by compare-and-swap. If a broker's write loses, that
//     broker releases the session.
//   - The new broker writes the in-flight QoS 2 state to its session log before it writes the record. After a crash,
//     one log is therefore enough to recover the session.
//   - This broker accepts a session only after it has dispatched as far as the old broker, so that no message is
//     duplicated or skipped.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { LowWatermarks } from '../../../cluster/low-watermarks.js';
import type { TransferredSession } from '../../../cluster/session-transfer-format.js';
import { REPLY_MS_MAX } from '../../../cluster/takeover-decisions.js';
import {
  markedSubscriptions,
  type UndeliveredRetainedTracker,
} from '../../../publishing/retained/delivery/undelivered-retained-tracker.js';
import type { ReplaySubscriptions } from '../../../publishing/streams/replay-subscriptions.js';
import { unreadParts } from '../../../sessions/delivery/saved-inflight.js';
import type { CursorCommitter } from '../../../sessions/state/cursor-committer.js';
import { refersToLostMessages, withOffsetsCapped } from '../../../sessions/state/load-sessions.js';
import type { Qos2SessionLog } from '../../../sessions/state/qos2-session-log.js';
import type { Session } from '../../../sessions/state/session.js';
import { type RecoveredSession, recoveredFrom, savedFor } from '../../../sessions/state/session-log-recovery.js';
import { isFenced } from '../../../sessions/state/session-record-writer.js';
import type { StoredSession } from '../../../sessions/state/session-store.js';
import { raisedTo } from '../../../storage/log/compact-offsets.js';
import type { DispatchedOffsets } from '../../../storage/log/dispatched-offsets.js';
import type { ActiveSubscriptions } from '../../subscribe/active-subscriptions.js';
import type { IndexCheckpoints, LoadedCheckpoint } from '../index-checkpoints.js';
import type { MetadataWriteTimeout } from '../metadata-write-timeout.js';
import type { PersistedSession, RestoredPositions, SessionFactory } from '../session-factory.js';
import type { SessionLifecycle } from '../session-lifecycle.js';
import { stateOf } from '../unreleased-packets.js';
import { type LogEndCatchUp, SETTLED_MS_MAX } from './log-end-catch-up.js';
import { PENDING_WRITES_MS_MAX } from './pending-writes.js';

export interface SessionReceiverDeps {
  readonly clock: Clock;
  readonly lifecycle: SessionLifecycle;
  readonly factory: SessionFactory;
  readonly subscriptions: ActiveSubscriptions;
  readonly dispatched: Pick<DispatchedOffsets, 'ends'>;
  readonly replays: Pick<ReplaySubscriptions, 'pinToShards' | 'allOf'>;
  readonly pendingRetained: Pick<UndeliveredRetainedTracker, 'onRestored'>;
  readonly cursors: CursorCommitter;
  readonly sessionLog: Qos2SessionLog;
  readonly lowWatermarks: LowWatermarks;
  readonly writeTimeout: MetadataWriteTimeout;
  readonly catchUp: LogEndCatchUp;
  readonly checkpoints: IndexCheckpoints;
}

/** The session state that a stopped broker left, apart from the session records. */
export interface StoppedBrokerState {
  readonly lostAtMs: number | undefined;
  /** See BrokerInstance. */
  readonly willsLeftAtMs?: number | undefined;
  /** The wall time at which this broker began to read the state. */
  readonly adoptionBeganMs: number;
  readonly recovered: ReadonlyMap<string, RecoveredSession>;
  /** The stopped broker's low watermark in each message shard. Messages below it may have been trimmed. */
  readonly lowWatermark: readonly number[];
  readonly checkpoint: LoadedCheckpoint | undefined;
}

assert(PENDING_WRITES_MS_MAX + SETTLED_MS_MAX < REPLY_MS_MAX, 'the reply timeout must cover pending writes');

interface ActivatedSession {
  readonly session: Session;
  readonly announced: Promise<void>;
}

export class SessionReceiver {
  readonly #deps: SessionReceiverDeps;

  constructor(deps: SessionReceiverDeps) {
    this.#deps = deps;
  }

  /** Activates a session handed over by a peer. Requires the client lock. Errors: SESSION_ELSEWHERE, MetaError. */
  receive(clientId: string, moved: TransferredSession): Promise<ActivatedSession> {
    return this.#deps.subscriptions.announcedAhead(moved.subscriptions, () => this.#receive(clientId, moved));
  }

  async #receive(clientId: string, moved: TransferredSession): Promise<ActivatedSession> {
    const { dispatched, lifecycle, lowWatermarks, writeTimeout } = this.#deps;
    const { ends: endsThere, received, saved } = moved;
    // No announced filter covers the messages from before a downgrade to QoS 0, so the session must read them itself.
    const downgrades = moved.subscriptions.flatMap(({ earlier }) => earlier ?? []);
    await this.#deps.catchUp.to(
      endsThere.map((end, shard) => downgrades.reduce((most, { until }) => Math.max(most, until.get(shard) ?? 0), end)),
    );
    const positions = dispatched.ends();
    assert(
      endsThere.every((end, shard) => (positions[shard] ?? 0) >= end),
      'messages dispatched by the peer must not be repeated',
    );
    const since = positions.map((to, shard) => ({ shard, offset: endsThere[shard] ?? 0, to }));
    const unread = [...unreadParts(moved.unread, saved), ...since];
    // A stored record may still have offsets in removed shards, whose numbers new streams will reuse.
    const open = positions.map(() => Number.POSITIVE_INFINITY);
    const isStale = refersToLostMessages(moved, open);
    const { record, subscriptions } = isStale ? withOffsetsCapped(moved, open) : moved;
    const stored = {
      clientId,
      record,
      subscriptions,
      revision: moved.revision,
      hasInlineSubscriptions: false,
    } as const;
    const recovered = recoveredFrom(moved.handshakes);
    const places = { positions, unread, recovered, saved, sentBelow: moved.sentBelow };
    const { session, announced } = this.#activate(stored, places);
    if (session.durable !== undefined) this.#deps.checkpoints.onArrived();
    // These subscription records may not be stored yet.
    session.restoreUnsaved(new Map(markedSubscriptions(session).map(({ record }) => [record.number, record])));
    if (isStale) session.restoreUnsaved(session.allUnsaved());
    for (const packetId of received)
      session.incoming.set(packetId, { kind: 'received', at: recovered.inbound.get(packetId) });
    for (const [packetId, content] of moved.contents) session.incoming.recordContent(packetId, content);
    try {
      if (session.durable !== undefined) await writeTimeout.waitFor(lowWatermarks.lowerTo(session.durable.needed()));
      await this.#logState(session);
      // The CONNECT may end the session, and the backlog of a replay cannot be counted without its cursor.
      for (const replay of this.#deps.replays.allOf(session)) await replay.positioned?.catch(() => {});
    } catch (error) {
      lifecycle.release(session);
      throw error;
    }
    return { session, announced };
  }

  /**
   * Adopts a session of a stopped broker. Returns undefined if a peer adopted it first. Requires the client lock.
   * `places` are the session's cursors, if already read. Errors: MetaError, StorageError.
   */
  adopt(stored: StoredSession, state: StoppedBrokerState, places?: readonly number[]): Promise<Session | undefined> {
    return this.#deps.subscriptions.announcedAhead(stored.subscriptions, () => this.#adopt(stored, state, places));
  }

  async #adopt(
    stored: StoredSession,
    { lostAtMs, willsLeftAtMs, adoptionBeganMs, recovered, lowWatermark, checkpoint }: StoppedBrokerState,
    places?: readonly number[],
  ): Promise<Session | undefined> {
    const { lifecycle, cursors, replays, lowWatermarks, writeTimeout, checkpoints } = this.#deps;
    const { clientId } = stored;
    // The cursors of an idle session are rarely committed, so they may be below the low watermark.
    const positions = raisedTo(lowWatermark, places ?? (await this.#positionsOf(stored)));
    const pinned = { ...stored, subscriptions: await replays.pinToShards(clientId, stored.subscriptions) };
    const logged = recovered.get(clientId);
    const saved = savedFor(stored.record, logged)?.inflight;
    const resume = checkpoints.resumePoint(checkpoint, stored, raisedTo(saved?.firstUnread, positions));
    const { session, announced } = this.#activate(pinned, { ...resume, recovered: logged, saved });
    checkpoints.restoreSession(session, resume);
    if (session.durable !== undefined) cursors.restored(session.durable, positions);
    const stoppedAtMs = lostAtMs ?? this.#deps.clock.wallTime();
    try {
      // The stopped broker's low watermark no longer protects the session once the record names this broker.
      if (session.durable !== undefined) await writeTimeout.waitFor(lowWatermarks.lowerTo(session.durable.needed()));
      await lifecycle.unlessClosed(announced); // a broker that was evicted never learns that a peer is gone
      await this.#logState(session);
      await lifecycle.adopt(session, stoppedAtMs, () => this.#deps.subscriptions.reacquireExclusive(session), {
        adoptionBeganMs,
        willsLeftAtMs,
      });
    } catch (error) {
      lifecycle.release(session);
      if (isFenced(error)) return undefined;
      throw error;
    }
    return session.phase === 'ended' ? undefined : session;
  }

  async #positionsOf({ clientId, record }: StoredSession): Promise<readonly number[]> {
    const { factory, cursors } = this.#deps;
    return record.beginnings.length > 0 ? await cursors.read(factory.consumerOf(clientId), record) : [];
  }

  /**
   * Activates a received session synchronously, so that no message is dispatched in between. `announced` resolves when
   * all peers know its filters.
   */
  #activate(stored: PersistedSession, found: RestoredPositions): ActivatedSession {
    const { lifecycle, factory, subscriptions, pendingRetained } = this.#deps;
    const session = factory.restore(stored, found);
    lifecycle.receive(session, stored.record);
    const announced = subscriptions.restore(session, stored.subscriptions).then((dropped) => {
      if (dropped.length > 0) session.restoreUnsaved(new Map(dropped.map((number) => [number, undefined])));
    });
    if (!stored.hasInlineSubscriptions) session.takeUnsaved(); // already stored unchanged
    pendingRetained.onRestored(session);
    announced.catch(() => {}); // the caller gets the error
    return { session, announced };
  }

  async #logState(session: Session): Promise<void> {
    const state = stateOf(session);
    if (state !== undefined) await this.#deps.sessionLog.appendState(state);
  }
}
