// The jobs that changes of a queue's filter have deleted. They remain in the shared log, where a later, wider filter
// would find them again, so the queue skips them until its cursor has passed them.

import type { Clock } from '@robustmq/stdx/clock';
import { covers, topicMatches } from '../../protocol/topic-filter.js';
import type { MessagePredicate } from '../dispatch/share-backlog.js';

/** Deleted the messages below `ends` that match the filter `from`, but not the filter `to`. */
export interface FilterNarrowing {
  readonly from: string;
  readonly to: string;
  /** By message shard. */
  readonly ends: readonly number[];
  /** Protects later messages if a restart renumbers the shards or reuses offsets. */
  readonly atMs: number;
  /** The later times that a wrong clock had already shown. They count as earlier than `atMs`. */
  readonly aheadMs?: readonly [fromMs: number, toMs: number] | undefined;
}

/** Beyond this, the oldest is forgotten. */
const NARROWINGS_MAX = 64;
/** A peer whose clock is ahead has stamped the last deleted messages with a later time. */
const CLOCK_SKEW_MS = 250;
/** A message from this far in the future was stamped by a wrong clock, so its time does not make it a later one. */
const WRONG_CLOCK_MS = 600_000;

/** Returns the narrowings that a queue at these cursors still needs after a change. */
export function withNarrowing(
  earlier: readonly FilterNarrowing[],
  change: FilterNarrowing,
  cursors: readonly number[],
): FilterNarrowing[] {
  return [...earlier.filter(({ from, to }) => from !== change.from || to !== change.to), change]
    .filter(({ from, to, ends }) => !covers(to, from) && ends.some((end, shard) => (cursors[shard] ?? 0) < end))
    .slice(-NARROWINGS_MAX);
}

export const deletedBy =
  (narrowings: readonly FilterNarrowing[], clock: Pick<Clock, 'wallTime'>): MessagePredicate =>
  ({ topicName, publishedAtMs }, { shard, offset }) =>
    narrowings.some(
      ({ from, to, ends, atMs, aheadMs: [fromMs, toMs] = [0, 0] }) =>
        offset < (ends[shard] ?? 0) &&
        (publishedAtMs <= atMs + CLOCK_SKEW_MS ||
          (publishedAtMs >= fromMs - CLOCK_SKEW_MS && publishedAtMs <= toMs + CLOCK_SKEW_MS) ||
          publishedAtMs > clock.wallTime() + WRONG_CLOCK_MS) &&
        topicMatches(from, topicName) &&
        !topicMatches(to, topicName),
    );
