// Moves the cursors of a persistent session back, so that its client receives messages again.
//
// A rewind changes state in several stores, which cannot be written atomically. It is therefore first stored as an
// intent in the session record. That write is the commit point: after a crash or a migration, the session's owner
// repeats completeRewind() before it admits the client. Repeating is safe, because the client has received nothing in
// between.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { DetachReason } from '../engine-api/engine-contract.js';
import type { StoredAt } from '../log/message-position.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { LinkToClient, Session } from '../session/session.js';
import { isFenced } from '../session/session-record-writer.js';
import type { MetaTimeout } from './metadata-write-timeout.js';
import type { SessionServices } from './session-component-wiring.js';
import { isOver } from './session-lifetime-rules.js';

export interface SessionRewindDeps {
  /** The SessionRegistry, which imports this file. */
  readonly registry: {
    readonly isClosed: boolean;
    get(clientId: string): Session | undefined;
    isArriving(session: Session): boolean;
    detach(link: LinkToClient, reason: DetachReason): Promise<void>;
    withLock<T>(clientId: string, step: () => Promise<T>): Promise<T>;
    saveOffline(session: Session): Promise<void>;
  };
  readonly services: SessionServices;
  readonly metaTimeout: MetaTimeout;
}

const WITHOUT_WILL = { kind: 'disconnect', keepsWill: 'no', sessionExpirySeconds: undefined } as const;

/**
 * Disconnects the client and rewinds its session to one position per stream. `busy` means that a CONNECT or a migration
 * came first. Errors: MetaError.
 */
export async function rewindSession(
  session: Session,
  from: readonly StoredAt[],
  deps: SessionRewindDeps,
): Promise<'rewound' | 'busy'> {
  const { registry, metaTimeout } = deps;
  await metaTimeout.untilWritable(); // a disconnected client could not reconnect
  const { link } = session;
  // Both steps are queued for the client lock together, so that the client cannot reconnect between them.
  const detached = link && registry.detach(link, WITHOUT_WILL);
  const rewound = registry.withLock(session.clientId, () => rewindOffline(session, from, deps));
  // Clients that are built on libmosquitto reconnect after a closed socket, but not after a DISCONNECT.
  link?.port.disconnect(ReasonCode.administrativeAction, 'an operator rewound the session', 'omit');
  return (await Promise.all([rewound, detached]))[0];
}

async function rewindOffline(
  session: Session,
  from: readonly StoredAt[],
  { registry, services }: SessionRewindDeps,
): Promise<'rewound' | 'busy'> {
  const isOwned = session.state === 'open' && !registry.isArriving(session) && !registry.isClosed;
  if (!isOwned || session.link !== undefined || isOver(session)) return 'busy';
  const before = session.rewind;
  const pending = new Map(before?.pending);
  for (const { shard, offset } of from) pending.set(shard, Math.min(offset, pending.get(shard) ?? offset));
  session.rewind = { atMs: before?.atMs ?? 0, pending };
  try {
    await registry.saveOffline(session);
  } catch (error) {
    session.rewind = before; // the writer retries with this state
    if (isFenced(error)) return 'busy';
    throw error;
  }
  await completeRewind(session, services).catch((error: unknown) => {
    const fields = { clientId: session.clientId, error: errorMessage(error) };
    services.deps.logger.warn(fields, 'a stored rewind could not be applied; retrying when the client connects');
  });
  return 'rewound';
}

/**
 * Applies the pending rewind of an offline session that this broker owns. Requires the client lock. Errors:
 * StorageError, MetaError, MqttError. The rewind then stays pending.
 */
export async function completeRewind(session: Session, services: SessionServices): Promise<void> {
  const { clock, sessionLog, messages, cluster } = services.deps;
  const { clientId, epoch, durable, rewind } = session;
  if (durable === undefined || rewind?.pending === undefined) return;
  await sessionLog.appendState({ kind: 'state', clientId, epoch, kept: [] }); // waits for the session's earlier steps
  const ends = messages.dispatched.ends();
  const from = [...rewind.pending].filter(([shard, offset]) => offset < (ends[shard] ?? 0));
  for (const [shard, offset] of from) session.rewindTo({ shard, offset });
  const atMs = Math.max(Math.floor(clock.wallTime()), rewind.atMs + 1);
  session.rewind = { atMs, pending: rewind.pending };
  services.checkpoints.onArrived(); // the session's entry in the last checkpoint no longer applies
  await cluster.lowWatermarks.lowerTo(durable.needed()); // an adopting broker raises cursors to the watermark
  await messages.cursors.commit(durable);
  durable.committedAt = undefined; // write every cursor, because a failed commit may have been applied
  await messages.cursors.commitAllShards(durable);
  const committed = messages.cursors.committedOf(durable);
  if (committed === undefined || from.some(([shard, offset]) => (committed[shard] ?? 0) > offset))
    throw new MqttError('CONNECTION_CLOSED', 'the cursors of a rewound session could not be committed');
  // The session log lists the QoS 2 messages that the client has received.
  await sessionLog.snapshotNow(() => {
    if (messages.hasAbandonedAppend()) throw new MqttError('ENGINE_CLOSED', 'the broker is closing');
    return { now: services.logEnds(), states: services.handshakes.states() };
  });
  session.rewind = { atMs };
  try {
    await session.writer.save();
  } catch (error) {
    session.rewind = { atMs, pending: rewind.pending };
    throw error;
  }
}
