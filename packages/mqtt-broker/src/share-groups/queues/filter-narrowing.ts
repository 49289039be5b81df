// The jobs that a queue skips after changes of its filter, until its cursor has passed them. A new filter starts at the
// old one's cursor, from where the shared log also has the jobs that a narrower filter has deleted, and the earlier jobs
// of the topics that a wider one adds.

import type { Clock } from '@robustmq/stdx/clock';
import { covers, topicMatches } from '../../protocol/topic-filter.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { MessagePredicate } from '../dispatch/share-backlog.js';

/** The messages that were stored before a moment. */
export interface EarlierMessages {
  /** By message shard. */
  readonly ends: readonly number[];
  /** Protects later messages if a restart renumbers the shards or reuses offsets. */
  readonly atMs: number;
  /** The later times that a wrong clock had already shown. They count as earlier than `atMs`. */
  readonly aheadMs?: readonly [fromMs: number, toMs: number] | undefined;
}

/** Deleted the messages below `ends` that match the filter `from`, but not the filter `to`. */
export interface FilterNarrowing extends EarlierMessages {
  readonly from: string;
  readonly to: string;
}

/** The filter that followed `from` begins at `ends`. Below them, the queue has only the messages that match `from`. */
export interface FilterWidening extends EarlierMessages {
  readonly from: string;
}

/** Beyond this many of one kind, the oldest is forgotten. */
const CHANGES_MAX = 64;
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
    .filter((one) => !covers(one.to, one.from) && isAhead(one, cursors))
    .slice(-CHANGES_MAX);
}

/**
 * Returns the widenings that a queue at these cursors still needs once it has the filter `to`. From `ends` on, that
 * filter has a backlog of its own, left by its early workers, to which the earlier widenings do not apply.
 */
export function withWidening(
  earlier: readonly FilterWidening[],
  { to, ...change }: FilterWidening & { readonly to: string },
  cursors: readonly number[] = [],
): FilterWidening[] {
  const lowered = (ends: readonly number[]) => ends.map((end, shard) => Math.min(end, change.ends[shard] ?? end));
  return [...earlier.map((one) => ({ ...one, ends: lowered(one.ends) })), ...(covers(change.from, to) ? [] : [change])]
    .filter((one) => isAhead(one, cursors))
    .slice(-CHANGES_MAX);
}

const isAhead = ({ ends }: EarlierMessages, cursors: readonly number[]): boolean =>
  ends.some((end, shard) => (cursors[shard] ?? 0) < end);

export const deletedBy =
  (narrowings: readonly FilterNarrowing[], clock: Pick<Clock, 'wallTime'>): MessagePredicate =>
  ({ topicName, publishedAtMs }, at) =>
    narrowings.some(
      (one) =>
        includes(one, publishedAtMs, at, clock) &&
        topicMatches(one.from, topicName) &&
        !topicMatches(one.to, topicName),
    );

export const neverQueued =
  (widenings: readonly FilterWidening[], clock: Pick<Clock, 'wallTime'>): MessagePredicate =>
  ({ topicName, publishedAtMs }, at) =>
    widenings.some((one) => includes(one, publishedAtMs, at, clock) && !topicMatches(one.from, topicName));

function includes(
  { ends, atMs, aheadMs: [fromMs, toMs] = [0, 0] }: EarlierMessages,
  publishedAtMs: number,
  { shard, offset }: StoredAt,
  clock: Pick<Clock, 'wallTime'>,
): boolean {
  return (
    offset < (ends[shard] ?? 0) &&
    (publishedAtMs <= atMs + CLOCK_SKEW_MS ||
      (publishedAtMs >= fromMs - CLOCK_SKEW_MS && publishedAtMs <= toMs + CLOCK_SKEW_MS) ||
      publishedAtMs > clock.wallTime() + WRONG_CLOCK_MS)
  );
}
