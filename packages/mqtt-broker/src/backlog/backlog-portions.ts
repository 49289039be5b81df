// Builds, selects and measures claims.

import type { StoredAt } from '../log/message-position.js';
import { countOffsets } from '../log/offset-ranges.js';
import type { RecordCounter } from '../log/record-counter.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { Backlog, Claim, Matcher, Owed, Selection } from './backlog.js';

export const isEmpty = ({ claims, unlogged }: Owed): boolean => claims.length + unlogged.length === 0;

export const reachesBelow = (lowest: ReturnType<Backlog['lowest']>, offsets: readonly number[]): boolean =>
  offsets.some((offset, shard) => (lowest[shard] ?? offset) < offset);

export const matching = (filter: string): Matcher => ({
  filters: [filter],
  includes: ({ qos, topicName }) => qos > 0 && topicMatches(filter, topicName),
});

export const merged = (parts: readonly Owed[]): Owed => ({
  claims: parts.flatMap(({ claims }) => claims),
  unlogged: parts.flatMap(({ unlogged }) => unlogged),
});

export function claimsAt(positions: readonly StoredAt[], copy: Claim['copy']): Claim[] {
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
export const claimsBetween = (
  from: readonly (number | undefined)[],
  to: readonly number[],
  matcher: Matcher,
): Claim[] =>
  to.flatMap((end, shard) => {
    const range = { from: from[shard] ?? end, to: end };
    return range.from < end ? { ...matcher, shard, ranges: [range], copy: 'log' } : [];
  });

export const claimsBelow = (claims: readonly Claim[], offsets: readonly number[]): Claim[] =>
  claims.flatMap((claim) => {
    const end = offsets[claim.shard] ?? 0;
    const ranges = claim.ranges.flatMap(({ from, to }) => (from < end ? { from, to: Math.min(to, end) } : []));
    return ranges.length > 0 ? { ...claim, ranges } : [];
  });

/** Applies a selection to all that a reader owes. */
export const selected = (all: Owed, selection: Selection): Owed =>
  selection.kind === 'below'
    ? { claims: claimsBelow(all.claims, selection.offsets).filter(({ copy }) => copy !== 'memory'), unlogged: [] }
    : all;

/** `at` is undefined for a message outside the log. */
export function narrowed({ claims, unlogged, later }: Owed, keeps: (topic: string, at?: StoredAt) => boolean): Owed {
  const narrow = <Part extends Matcher>(part: Part): Part => ({
    ...part,
    includes: (message, at) => part.includes?.(message, at) !== false && keeps(message.topicName, at),
  });
  return { claims: claims.map(narrow), unlogged: unlogged.filter((one) => keeps(one)), later: later && narrow(later) };
}

/** What a queue loses when it changes to `keptFilter`. Without one, it loses everything. */
export const outside = (owed: Owed, keptFilter: string | undefined): Owed =>
  keptFilter === undefined ? owed : narrowed(owed, (topic) => !topicMatches(keptFilter, topic));

const WHOLE_LOG = { from: 0, to: Number.POSITIVE_INFINITY };

/** An upper bound of the messages, which needs no read, and so also works for deleted records. */
export const offsetsIn = (claims: readonly Claim[], counter: RecordCounter, window = WHOLE_LOG): number =>
  claims.reduce((sum, { shard, ranges }) => sum + countOffsets(ranges, window, counter.gapsOf(shard)), 0);

/** Whether a consumer that stays connected may still get some of the messages, which makes a count an upper bound. */
export const mayArrive = ({ claims }: Owed): boolean => claims.some(({ copy }) => copy !== 'log');
