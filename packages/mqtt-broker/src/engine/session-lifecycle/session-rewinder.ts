// Moves the cursors of a persistent session back, so that its client receives messages again.
//
// A rewind changes state in several stores, which cannot be written atomically. So operations/admin/rewind-client.ts first stores
// it as an intent in the session record. That write is the commit point: after a crash or a migration, the session's
// owner repeats complete() before it admits the client. Repeating is safe, because the client has received
// nothing in between.

import type { Clock } from '@robustmq/stdx/clock';
import type { LowWatermarks } from '../../cluster/low-watermarks.js';
import { MqttError } from '../../protocol/errors.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import type { Qos2SessionLog } from '../../sessions/state/qos2-session-log.js';
import type { Session } from '../../sessions/state/session.js';
import type { DispatchedOffsets } from '../../storage/log/dispatched-offsets.js';
import type { IndexCheckpoints } from './index-checkpoints.js';
import type { Qos2SessionTracker } from './qos2-session-tracker.js';

interface SessionRewinderDeps {
  readonly clock: Clock;
  readonly sessionLog: Qos2SessionLog;
  readonly dispatched: Pick<DispatchedOffsets, 'ends'>;
  readonly cursors: CursorCommitter;
  readonly checkpoints: Pick<IndexCheckpoints, 'onArrived'>;
  readonly lowWatermarks: Pick<LowWatermarks, 'lowerTo'>;
  readonly qos2Tracker: Qos2SessionTracker;
  /** Returns whether an append was abandoned with an unknown outcome. */
  readonly hasAbandonedAppend: () => boolean;
  /** Returns the offsets up to which a snapshot of the session log covers this broker's appends. */
  readonly logEnds: () => Parameters<Qos2SessionLog['snapshot']>[0];
}

export class SessionRewinder {
  readonly #deps: SessionRewinderDeps;

  constructor(deps: SessionRewinderDeps) {
    this.#deps = deps;
  }

  /**
   * Applies the pending rewind of an offline session that this broker owns. Requires the client lock. Errors:
   * StorageError, MetaError, MqttError. The stored record then still has the intent.
   */
  async complete(session: Session): Promise<void> {
    const { clock, sessionLog, dispatched, cursors, checkpoints, lowWatermarks, qos2Tracker } = this.#deps;
    const { clientId, epoch, durable, rewind } = session;
    if (durable === undefined || rewind?.pending === undefined) return;
    await sessionLog.appendState({ kind: 'state', clientId, epoch, kept: [] }); // waits for the session's earlier steps
    const ends = dispatched.ends();
    const from = [...rewind.pending].filter(([shard, offset]) => offset < (ends[shard] ?? 0));
    for (const [shard, offset] of from) session.rewindTo({ shard, offset });
    const atMs = Math.max(Math.floor(clock.wallTime()), rewind.atMs + 1);
    session.rewind = { ...rewind, atMs };
    checkpoints.onArrived(); // the session's entry in the last checkpoint no longer applies
    await lowWatermarks.lowerTo(durable.needed()); // an adopting broker raises cursors to the watermark
    await cursors.commit(durable);
    durable.committedAt = undefined; // write every cursor, because a failed commit may have been applied
    await cursors.commitAllShards(durable);
    const committed = cursors.committedOf(durable);
    if (committed === undefined || from.some(([shard, offset]) => (committed[shard] ?? 0) > offset))
      throw new MqttError('CONNECTION_CLOSED', 'the cursors of a rewound session could not be committed');
    // The session log lists the QoS 2 messages that the client has received.
    await sessionLog.snapshotNow(() => {
      if (this.#deps.hasAbandonedAppend()) throw new MqttError('ENGINE_CLOSED', 'the broker is closing');
      return { now: this.#deps.logEnds(), states: qos2Tracker.states() };
    });
    session.rewind = { atMs };
    await session.writer.save(); // if this fails, the next CONNECT writes the record
  }
}
