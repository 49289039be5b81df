// Moves the cursors of a persistent session back, so that its client receives messages again.
//
// A rewind changes state in several stores, which cannot be written atomically. So admin/rewind-client.ts first stores
// it as an intent in the session record. That write is the commit point: after a crash or a migration, the session's
// owner repeats completeRewind() before it admits the client. Repeating is safe, because the client has received
// nothing in between.

import { MqttError } from '../protocol/errors.js';
import type { Session } from '../session/session.js';
import type { SessionServices } from './session-component-wiring.js';

/**
 * Applies the pending rewind of an offline session that this broker owns. Requires the client lock. Errors:
 * StorageError, MetaError, MqttError. The stored record then still has the intent.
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
  session.rewind = { ...rewind, atMs };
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
  await session.writer.save(); // if this fails, the next CONNECT writes the record
}
