// Deletes and records the messages that are too old for the new retention of a stream. Storage would delete them only
// later, and in whole segments, so that subscribers could still get the recorded messages.
//
// A lower size limit is left to storage and the RetentionMonitor, because its effect can only be estimated.

import { at } from '@robustmq/stdx/at';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { StreamQueriesDeps } from '../../publishing/streams/stream-queries.js';
import type { ResolvedStreamPolicy } from '../../storage/log/stream-config-parser.js';
import type { DiscardRecorder } from '../../storage/losses/discard-recorder.js';
import { type Backlog, NOTHING, type Owed } from './backlog.js';
import { BacklogCounter, type MessageCount } from './backlog-counter.js';
import { mayArrive, merged, offsetsIn, reachesBelow } from './backlog-portions.js';
import { allBacklogs, type BacklogDeps } from './backlogs.js';
import { findExpiring } from './retention-change.js';
import type { RetentionMonitor } from './retention-monitor.js';

interface LowerRetentionDeps {
  readonly log: BacklogDeps & StreamQueriesDeps;
  readonly cluster: Pick<ClusterFacade, 'epoch' | 'firstListed'>;
  readonly retention: RetentionMonitor;
  readonly discards: DiscardRecorder;
}

/** The longest delay of the stream change. */
const COUNT_MS_MAX = 1_000;

/** Counts the messages while they can be read. The returned function deletes them. Errors: StorageError, MetaError. */
export async function prepareLowerRetention(
  streams: readonly ResolvedStreamPolicy[],
  { log, cluster, retention, discards }: LowerRetentionDeps,
): Promise<() => Promise<void>> {
  const byAge = streams.map((stream) => ({ ...stream, retentionBytes: 0 }));
  const expiring = (await findExpiring(byAge, log)).filter(({ messages }) => messages > 0);
  if (expiring.length === 0) return async () => {};
  const offsets = log.ids.map((_, shard) => expiring.find((one) => one.shard === shard)?.offset ?? 0);
  if (cluster.firstListed === cluster.epoch) await log.deadLetterIndex.update();
  await log.deadLetterIndex.forgetResent();
  const before = new Map<string, Owed>();
  const dropped = new Map<string, Owed>();
  const add = (byName: Map<string, Owed>, { name }: Backlog, owed: Owed) =>
    byName.set(name, merged([byName.get(name) ?? NOTHING, owed]));
  await forEachTimeSliced(log.clock, allBacklogs(log), (backlog) => {
    if (backlog.kind !== 'deadLetters' && reachesBelow(backlog.lowest(), offsets))
      add(before, backlog, backlog.owed({ kind: 'below', offsets }));
  });
  const counted = await new BacklogCounter(log, COUNT_MS_MAX).count([...before.values()]);
  const counts = new Map(Array.from(before.keys(), (name, index) => [name, at(counted, index)]));
  const record = (queue: string, details: string, { messages, isExact }: MessageCount) =>
    discards.record({ queue, cause: 'operator', details, messages, isExact, isPersistent: true });

  return async () => {
    for (const { shard, offset } of expiring) await log.storage.trim(at(log.ids, shard), offset);
    if (cluster.firstListed === cluster.epoch)
      for (const one of expiring) record(one.stream, 'the retention of the stream was lowered', one);
    await retention.dropBelow(offsets, (backlog, owed) =>
      backlog.kind === 'deadLetters' ? retention.recordDrop(backlog, owed) : add(dropped, backlog, owed),
    );
    await forEachTimeSliced(log.clock, dropped, ([queue, owed]) => {
      dropped.delete(queue); // the step may be repeated
      const bound = offsetsIn(owed.portions, log.counter);
      const { messages = bound, expired = 0, isExact: wasRead = false } = counts.get(queue) ?? {};
      // A queue that has moved or arrived since the count has only an upper bound.
      const growth = bound - offsetsIn(before.get(queue)?.portions ?? [], log.counter);
      const isExact = wasRead && growth === 0 && !mayArrive(owed);
      const count = { messages: Math.min(bound, messages + Math.max(0, growth)), isExact };
      record(queue, 'they were queued in a stream whose retention was lowered', count);
      // Expiry is otherwise recorded when a message is read.
      discards.record({ queue, cause: 'expired', messages: Math.min(bound, expired), isExact, isPersistent: true });
    });
    void discards.flush();
  };
}
