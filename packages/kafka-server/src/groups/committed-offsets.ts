// A group's committed offsets in one stream, and how they carry over when the partition count changes.

import { at } from '@robustmq/stdx/at';
import type { Topic } from '../topics/topic-directory.js';

type Layout = Pick<Topic, 'id' | 'epoch' | 'partitions'>;

/** What a lag scan has found: the group has nothing to read from its commit up to `offset`. */
export interface Unread {
  readonly offset: number;
  /** Set if there is a record at `offset`. Otherwise the scan has ended there. */
  readonly appendedAtMs?: number | undefined;
}

export interface CommittedOffset {
  readonly offset: number;
  readonly metadata: string;
  readonly unread?: Unread | undefined;
}

export interface TopicOffsets extends Omit<Layout, 'partitions'> {
  /** By partition. Null if nothing is committed. */
  readonly commits: readonly (CommittedOffset | null)[];
  /**
   * The clients that have fetched the offsets since the partition count changed. Other clients may still have positions
   * in the old partitions. Absent once a member or an operator has committed.
   */
  readonly fetchedBy?: readonly number[] | undefined;
  /** The deletion of unread records has been reported up to this offset. */
  readonly reportedTo?: number | undefined;
}

export const offsetsIn = (offsets: readonly TopicOffsets[], { id }: Layout): TopicOffsets | undefined =>
  offsets.find((one) => one.id === id);

const greatestCommonDivisor = (a: number, b: number): number => (b === 0 ? a : greatestCommonDivisor(b, a % b));

/**
 * Returns the offsets under the topic's current partition count, such that no unread record is skipped.
 *
 * A record's partition is its hash modulo the count. So a new partition receives records from exactly those old
 * partitions that are congruent to it modulo the greatest common divisor of both counts, and it resumes at the lowest
 * of their offsets. An old partition without a commit counts as unread.
 */
export function currentOffsets(stored: TopicOffsets | undefined, topic: Layout, logStart: number): TopicOffsets {
  const { id, epoch, partitions } = topic;
  if (stored?.epoch === epoch) return stored;
  const before = stored?.commits ?? [];
  const divisor = greatestCommonDivisor(before.length, partitions);
  const commits = Array.from({ length: partitions }, (_, partition) => {
    if (stored === undefined) return null;
    let lowest = Number.POSITIVE_INFINITY;
    for (let source = partition % divisor; source < before.length; source += divisor)
      lowest = Math.min(lowest, at(before, source)?.offset ?? 0);
    // Below the log start, the client would apply auto.offset.reset, which by default skips to the end.
    return { offset: Math.max(lowest, logStart), metadata: '' };
  });
  return { ...stored, id, epoch, commits, fetchedBy: stored && [] };
}

/** Twice the largest partition count. The least recent client is forgotten. */
const FETCHED_BY_MAX = 128;

export const withClient = (clients: readonly number[], client: number): readonly number[] =>
  [...clients.filter((one) => one !== client), client].slice(-FETCHED_BY_MAX);

/** Moves commits up to the log start if nothing that was deleted was unread, so that their consumers do not reset. */
export const resumableCommits = (
  { commits, reportedTo = 0 }: TopicOffsets,
  logStart: number,
): TopicOffsets['commits'] =>
  commits.map((commit) =>
    commit?.unread && reportedTo <= commit.offset && commit.offset < logStart && logStart <= commit.unread.offset
      ? { offset: logStart, metadata: '' }
      : commit,
  );
