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

/** A client, and the partitions whose offsets it has fetched, as a hexadecimal bit mask. */
type Fetcher = readonly [client: number, partitions: string];

export interface TopicOffsets extends Omit<Layout, 'partitions'> {
  /** By partition. Null if nothing is committed. */
  readonly commits: readonly (CommittedOffset | null)[];
  /** By partition: where lag and losses count from while nothing is committed. Never sent to clients. */
  readonly assumed?: readonly (CommittedOffset | null)[] | undefined;
  /**
   * The clients that have fetched the offsets since the partition count changed. Other clients may still have positions
   * in the old partitions. Absent once a member or an operator has committed.
   */
  readonly fetchedBy?: readonly Fetcher[] | undefined;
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
  return { ...stored, id, epoch, commits, assumed: undefined, fetchedBy: stored && [] };
}

/**
 * Returns each partition's commit or assumed position. Members read all partitions, but many clients commit only those
 * from which they have received a record. So once a group has a `generation`, the others start at its highest commit.
 */
export function positionsOf({ commits, assumed }: TopicOffsets, generation = 0): TopicOffsets['commits'] {
  const offset = Math.max(...commits.map((one) => one?.offset ?? -1));
  const initial = generation > 0 && offset >= 0 ? { offset, metadata: '' } : null;
  return commits.map((commit, partition) => commit ?? assumed?.[partition] ?? initial);
}

/** Stores the positions, so that the assumed ones do not follow later commits of other partitions. */
export function withPositions(offsets: TopicOffsets, positions: TopicOffsets['commits']): TopicOffsets {
  const commits = positions.map((position, partition) => (offsets.commits[partition] ? position : null));
  const assumed = positions.map((position, partition) => (offsets.commits[partition] ? null : position));
  return { ...offsets, commits, assumed: assumed.some(Boolean) ? assumed : undefined };
}

/** Twice the largest partition count. The least recent client is forgotten. */
const FETCHED_BY_MAX = 128;

const maskOf = (fetchers: readonly Fetcher[], client: number): bigint =>
  BigInt(`0x${fetchers.find(([one]) => one === client)?.[1] ?? 0}`);

export const hasFetched = (fetchers: readonly Fetcher[], client: number, partition: number): boolean =>
  partition >= 0 && ((maskOf(fetchers, client) >> BigInt(partition)) & 1n) === 1n;

/** Adds partitions to those that the client has fetched, and makes it the most recent client. */
export function withClient(
  fetchers: readonly Fetcher[],
  client: number,
  partitions: readonly number[] = [],
): readonly Fetcher[] {
  const mask = partitions.reduce((bits, partition) => bits | (1n << BigInt(partition)), maskOf(fetchers, client));
  if (mask === 0n) return fetchers;
  return [...fetchers.filter(([one]) => one !== client), [client, mask.toString(16)] as const].slice(-FETCHED_BY_MAX);
}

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
