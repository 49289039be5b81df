// Deletes and records the messages that are too old for the new retention of a stream. Storage would delete them only
// later, and in whole segments, so that subscribers could still get the recorded messages.
//
// A lower size limit is left to storage and the RetentionMonitor, because its effect can only be estimated.

import { at } from '@robustmq/stdx/at';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import type { ResolvedStreamPolicy } from '../log/stream-config-parser.js';
import type { DiscardRecorder } from '../losses/discard-recorder.js';
import {
  type BacklogCount,
  BacklogCounter,
  type BacklogSnapshot,
  isEmptyBacklog,
  type MessageCount,
} from './backlog-counter.js';
import { below } from './backlog-snapshots.js';
import { findExpiring } from './retention-change.js';
import type { RetentionMonitor } from './retention-monitor.js';
import type { StreamQueriesDeps } from './stream-queries.js';

interface LowerRetentionDeps {
  readonly log: StreamQueriesDeps;
  readonly cluster: Pick<ClusterFacade, 'epoch' | 'firstListed'>;
  readonly retention: RetentionMonitor;
  readonly discards: DiscardRecorder;
}

/** The longest delay of the stream change. */
const COUNT_MS_MAX = 1_000;

/** Counts the messages while they can be read. The returned function deletes them. Errors of both: StorageError. */
export async function prepareLowerRetention(
  streams: readonly ResolvedStreamPolicy[],
  { log, cluster, retention, discards }: LowerRetentionDeps,
): Promise<() => Promise<void>> {
  const byAge = streams.map((stream) => ({ ...stream, retentionBytes: 0 }));
  const expiring = (await findExpiring(byAge, log)).filter(({ messages }) => messages > 0);
  if (expiring.length === 0) return async () => {};
  const starts = log.ids.map((_, shard) => expiring.find((one) => one.shard === shard)?.offset ?? 0);
  const backlogs = new Map<string, BacklogSnapshot>();
  await forEachTimeSliced(log.clock, retention.queues(), ({ queue, parts }) => {
    const backlog = below({ inMemory: 0, stored: parts() }, expiring);
    if (!isEmptyBacklog(backlog)) backlogs.set(queue, backlog);
  });
  const counter = new BacklogCounter(log, COUNT_MS_MAX);
  const counts = new Map<string, BacklogCount & { readonly offsets: number }>();
  for (const [queue, backlog] of backlogs)
    counts.set(queue, { offsets: retention.countBelow(backlog.stored, starts), ...(await counter.count(backlog)) });
  const record = (queue: string, details: string, { messages, isExact }: MessageCount) =>
    discards.record({ queue, cause: 'operator', details, messages, isExact, isPersistent: true });

  return async () => {
    for (const { shard, offset } of expiring) await log.storage.trim(at(log.ids, shard), offset);
    if (cluster.firstListed === cluster.epoch)
      for (const one of expiring) record(one.stream, 'the retention of the stream was lowered', one);
    await retention.recordTrim(starts, ({ queue, hasInflight }, offsets) => {
      // A queue that has advanced or arrived since the count, or has messages in flight, has only an upper bound.
      const counted = counts.get(queue);
      const bound = { messages: Math.min(offsets, counted?.messages ?? offsets), isExact: false };
      const count = counted?.offsets === offsets && !hasInflight() ? counted : bound;
      record(queue, 'they were queued in a stream whose retention was lowered', count);
      // Expiry is otherwise recorded when a message is read.
      const expired = Math.min(offsets, counted?.expired ?? 0);
      discards.record({ queue, cause: 'expired', messages: expired, isExact: count.isExact, isPersistent: true });
    });
    void discards.flush();
  };
}
