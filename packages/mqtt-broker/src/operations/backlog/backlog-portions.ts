// Builds, selects and measures the portions of a backlog.

import { topicMatches } from '../../protocol/topic-filter.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { countOffsets } from '../../storage/log/offset-ranges.js';
import type { RecordCounter } from '../../storage/log/record-counter.js';
import type { Backlog, BacklogPortion, Matcher, Owed, Selection } from './backlog.js';

export const isEmpty = ({ portions, unlogged }: Owed): boolean => portions.length + unlogged.length === 0;

export const reachesBelow = (lowest: ReturnType<Backlog['lowest']>, offsets: readonly number[]): boolean =>
  offsets.some((offset, shard) => (lowest[shard] ?? offset) < offset);

export const matching = (filter: string): Matcher => ({
  filters: [filter],
  includes: ({ qos, topicName }) => qos > 0 && topicMatches(filter, topicName),
});

export const merged = (parts: readonly Owed[]): Owed => ({
  portions: parts.flatMap(({ portions }) => portions),
  unlogged: parts.flatMap(({ unlogged }) => unlogged),
});

export function portionsAt(positions: readonly StoredAt[], copy: BacklogPortion['copy']): BacklogPortion[] {
  const byShard: { from: number; to: number }[][] = [];
  for (const { shard, offset } of positions.toSorted((a, b) => a.offset - b.offset)) {
    byShard[shard] ??= [];
    const last = byShard[shard].at(-1);
    if (last !== undefined && offset <= last.to) last.to = offset + 1;
    else byShard[shard].push({ from: offset, to: offset + 1 });
  }
  return byShard.flatMap((ranges, shard) => ({ shard, ranges, copy }));
}

/** `from` and `to` are by shard. */
export const portionsBetween = (
  from: readonly (number | undefined)[],
  to: readonly number[],
  matcher: Matcher,
): BacklogPortion[] =>
  to.flatMap((end, shard) => {
    const range = { from: from[shard] ?? end, to: end };
    return range.from < end ? { ...matcher, shard, ranges: [range], copy: 'log' } : [];
  });

export const portionsBelow = (portions: readonly BacklogPortion[], offsets: readonly number[]): BacklogPortion[] =>
  portions.flatMap((portion) => {
    const end = offsets[portion.shard] ?? 0;
    const ranges = portion.ranges.flatMap(({ from, to }) => (from < end ? { from, to: Math.min(to, end) } : []));
    return ranges.length > 0 ? { ...portion, ranges } : [];
  });

/** Applies a selection to all that a reader owes. */
export const selected = (all: Owed, selection: Selection): Owed =>
  selection.kind === 'below'
    ? { portions: portionsBelow(all.portions, selection.offsets).filter(({ copy }) => copy !== 'memory'), unlogged: [] }
    : all;

/** `at` is undefined for a message outside the log. */
export function narrowed({ portions, unlogged, later }: Owed, keeps: (topic: string, at?: StoredAt) => boolean): Owed {
  const narrow = <Part extends Matcher>(part: Part): Part => ({
    ...part,
    includes: (message, at) => part.includes?.(message, at) !== false && keeps(message.topicName, at),
  });
  return {
    portions: portions.map(narrow),
    unlogged: unlogged.filter((one) => keeps(one)),
    later: later && narrow(later),
  };
}

/** What a queue loses when it changes to `keptFilter`. Without one, it loses everything. */
export const outside = (owed: Owed, keptFilter: string | undefined): Owed =>
  keptFilter === undefined ? owed : narrowed(owed, (topic) => !topicMatches(keptFilter, topic));

const WHOLE_LOG = { from: 0, to: Number.POSITIVE_INFINITY };

/** An upper bound of the messages, which needs no read, and so also works for deleted records. */
export const offsetsIn = (portions: readonly BacklogPortion[], counter: RecordCounter, window = WHOLE_LOG): number =>
  portions.reduce((sum, { shard, ranges }) => sum + countOffsets(ranges, window, counter.gapsOf(shard)), 0);

/** Whether a consumer that stays connected may still get some of the messages, which makes a count an upper bound. */
export const mayArrive = ({ portions }: Owed): boolean => portions.some(({ copy }) => copy !== 'log');
