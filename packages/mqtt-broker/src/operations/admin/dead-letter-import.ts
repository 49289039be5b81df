// Gives a declared queue those of its dead letters that exist only in a stream: the ones from its delegates, from
// release 0.5, and from the time when it was an ordinary group. The stream keeps them, for replays and for a downgrade.
//
// The checkpoint is written after each page. A page that is repeated after a crash replaces itself, because a dead
// letter has its job's id, or else one that is derived from its position.

import { isGroupDeadLetter } from '../../protocol/dead-letter-format.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { DeadLetterResender } from '../../share-groups/dead-letters/dead-letter-resender.js';
import type { DeadLetterShard } from '../../share-groups/dead-letters/dead-letter-shard.js';
import { isCopy, jobIdOf, subscriptionOf } from '../../share-groups/dead-letters/group-dead-letter.js';
import type { JobIds } from '../../share-groups/jobs/job-id.js';
import type { GroupName } from '../../share-groups/jobs/share-groups.js';
import type { DeclaredQueues } from '../../share-groups/queues/declared-queues.js';
import { inspectRecords, type LogInspectionDeps } from '../../storage/log/message-inspection.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import { ALL } from '../backlog/backlog.js';
import type { DeadLetterIndex } from '../backlog/dead-letter-index.js';

interface DeadLetterImportDeps {
  readonly log: LogInspectionDeps;
  readonly queues: Pick<DeclaredQueues, 'all'>;
  readonly index: DeadLetterIndex;
  readonly target: DeadLetterShard;
  readonly resender: DeadLetterResender;
  readonly jobIds: JobIds;
}

/** Reads nothing unless a stream has new or pending dead letters. Errors: StorageError, MetaError. */
export async function importDeadLetters(deps: DeadLetterImportDeps, signal: AbortSignal): Promise<void> {
  const { queues, index, target } = deps;
  if (queues.all.length === 0) return;
  await index.update(signal);
  const owners = queues.all.filter((queue) => index.has(shareName(queue)) && target.hasCapacity(queue.group));
  if (owners.length === 0) return;
  await index.forgetResent();
  const pending = [...index.backlogs()].flatMap((one) =>
    one.owed(ALL).portions.map((portion) => ({ queue: one.name, ...portion })),
  );
  for (const { queue, shard, ranges } of pending) {
    const owner = owners.find((one) => shareName(one) === queue);
    let offset = 0;
    const end = ranges.at(-1)?.to ?? 0;
    for (const { from, to } of ranges)
      while (owner !== undefined && offset < to && !signal.aborted && target.hasCapacity(owner.group))
        offset = await importPage(owner, { shard, offset: Math.max(offset, from), to: end }, deps);
  }
}

/** Returns the offset after the page. */
async function importPage(name: GroupName, range: UnreadRange, deps: DeadLetterImportDeps): Promise<number> {
  const { log, target, resender, jobIds } = deps;
  const { shard } = range;
  const { records, next } = await inspectRecords(log, range, range.to - range.offset);
  const resendTo = await resender.requestedUpTo(name, shard);
  const letters = records.flatMap(({ offset, message: letter }) =>
    letter && isGroupDeadLetter(letter.topicName) && !isCopy(letter) && subscriptionOf(letter) === shareName(name)
      ? {
          id: jobIdOf(letter) ?? jobIds.of(letter, { shard, offset }),
          letter,
          isRequested: offset < resendTo,
          write: `${shard}:${offset}`,
        }
      : [],
  );
  await target.add(name.group, letters);
  await resender.markImported(name, { shard, offset: next });
  target.endWrites(name.group, letters);
  await target.catchUp();
  return next;
}
