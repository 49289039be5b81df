// A compact set of offsets in one shard, stored as ranges. It contains every added offset, and may also contain offsets
// between them.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { spansGap } from './offset-gaps.js';

/** `to` is exclusive. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

/** Sets of offsets by message shard. */
export type RangesByShard = ReadonlyMap<number, OffsetRanges>;

/** Offsets this close share a range, because reading a few unrelated records is cheaper than another read. */
const GAP = 16;
/**
 * Maximum ranges per list (32 KiB). Above it, adjacent ranges are merged and the reader skips more unrelated records.
 */
const RANGES_MAX = 2048;
/** Consumed entries are removed from the array once they fill half of it and there are at least this many. */
const TAKEN_WORTH_DROPPING = 64;

export class OffsetRanges {
  /** Flattened pairs (from, to, from, to, …) in ascending order. */
  #bounds: number[] = [];
  /** Index of the first remaining range. */
  #head = 0;
  #gap: number;

  /** With a `gap` of 0, the set is exact until it has too many ranges. */
  constructor(gap = GAP) {
    this.#gap = gap;
  }

  /**
   * Yields the union of several sets from `offset` onward, as disjoint ranges in ascending order. A union needs only the
   * sorted starts and the sorted ends, and typed arrays sort ten times faster than ranges.
   */
  static *unionFrom(sets: readonly OffsetRanges[], offset: number): Generator<OffsetRange> {
    const capacity = sets.reduce((sum, { size }) => sum + size, 0);
    const starts = new Float64Array(capacity);
    const ends = new Float64Array(capacity);
    let count = 0;
    for (const set of sets)
      for (let index = set.#find(offset); index < set.#bounds.length; index += 2) {
        starts[count] = Math.max(offset, set.#bounds[index] ?? 0);
        ends[count++] = set.#bounds[index + 1] ?? 0;
      }
    starts.subarray(0, count).sort();
    ends.subarray(0, count).sort();
    for (let first = 0, last = 0; last < count; last++) {
      const to = ends[last] ?? 0;
      if (last + 1 < count && (starts[last + 1] ?? 0) <= to) continue;
      yield { from: starts[first] ?? 0, to };
      first = last + 1;
    }
  }

  get isEmpty(): boolean {
    return this.#head === this.#bounds.length;
  }

  get first(): OffsetRange | undefined {
    return this.#rangeAt(this.#head);
  }

  /** The end of the last range, or 0 if the set is empty. */
  get end(): number {
    return this.isEmpty ? 0 : (this.#bounds.at(-1) ?? 0);
  }

  /** Number of remaining ranges. */
  get size(): number {
    return (this.#bounds.length - this.#head) / 2;
  }

  /** Adds a range, which must not start before the last range does. */
  add(from: number, to: number = from + 1): void {
    this.#append(from, to);
    if (this.size > RANGES_MAX) this.coalesce(RANGES_MAX / 2);
  }

  /** Adds ranges in any order. */
  merge(added: Iterable<OffsetRange>): void {
    this.#replace([...this.values(), ...added].sort((a, b) => a.from - b.from));
    if (this.size > RANGES_MAX) this.coalesce(RANGES_MAX / 2);
  }

  /** Merges adjacent ranges, closest first, until at most `rangesMax` remain. */
  coalesce(rangesMax: number): void {
    while (this.size > Math.max(1, rangesMax)) {
      this.#gap = Math.max(1, 2 * this.#gap);
      assert(Number.isSafeInteger(this.#gap), 'the merge gap must stay a safe integer');
      this.#replace([...this.values()]);
    }
  }

  dropBelow(offset: number): void {
    const bounds = this.#bounds;
    while (this.#head < bounds.length && (bounds[this.#head + 1] ?? 0) <= offset) this.#head += 2;
    if (this.#head < bounds.length && (bounds[this.#head] ?? 0) < offset) bounds[this.#head] = offset;
    assert(this.#head <= bounds.length, 'the head must be within the ranges');
    if (!this.isEmpty && (this.#head < TAKEN_WORTH_DROPPING || this.#head * 2 < bounds.length)) return;
    this.#bounds = bounds.slice(this.#head);
    this.#head = 0;
  }

  /** Returns the first offset in the set at or after `offset`. */
  firstFrom(offset: number): number | undefined {
    const range = this.#rangeAt(this.#find(offset));
    return range && Math.max(range.from, offset);
  }

  /** Yields the ranges from `offset` onward, clipping the first. */
  *valuesFrom(offset: number): Generator<OffsetRange> {
    for (let at = this.#find(offset), range = this.#rangeAt(at); range !== undefined; range = this.#rangeAt(at)) {
      yield range.from < offset ? { from: offset, to: range.to } : range;
      at += 2;
    }
  }

  values(): Generator<OffsetRange> {
    return this.valuesFrom(0);
  }

  /** Returns the index of the first range that ends after `offset`. */
  #find(offset: number): number {
    let low = this.#head / 2;
    let high = this.#bounds.length / 2;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#bounds[2 * middle + 1] ?? 0) <= offset) low = middle + 1;
      else high = middle;
    }
    return 2 * low;
  }

  #rangeAt(at: number): OffsetRange | undefined {
    const from = this.#bounds[at];
    const to = this.#bounds[at + 1];
    return from === undefined || to === undefined ? undefined : { from, to };
  }

  #replace(ranges: readonly OffsetRange[]): void {
    this.#bounds = [];
    this.#head = 0;
    for (const { from, to } of ranges) this.#append(from, to);
  }

  #append(from: number, to: number): void {
    assert(from < to, 'a range must not be empty', from);
    const bounds = this.#bounds;
    const last = bounds.length - 1;
    const end = last > this.#head ? bounds[last] : undefined;
    assert(end === undefined || from >= (bounds[last - 1] ?? 0), 'offsets must be added in order', from);
    if (bounds.length === 0)
      this.#bounds = [from, to]; // push() would reserve 17 slots
    else if (end === undefined || from - end > this.#gap) bounds.push(from, to);
    else if (to > end) bounds[last] = to;
  }
}

/** Returns disjoint ranges in ascending order. */
export function unionOf(ranges: readonly OffsetRange[]): OffsetRange[] {
  const union = new OffsetRanges(0);
  union.merge(ranges);
  return [...union.values()];
}

/** `ranges` are in ascending order. */
export function containsOffset(ranges: readonly OffsetRange[], offset: number): boolean {
  for (let low = 0, high = ranges.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if (offset < at(ranges, middle).from) high = middle;
    else if (offset >= at(ranges, middle).to) low = middle + 1;
    else return true;
  }
  return false;
}

/**
 * Counts the offsets of the ranges within a window, without those in `gaps`, which must not overlap. The size of a range
 * across an unknown gap cannot be told, and counts as 1.
 */
export function countOffsets(
  ranges: readonly OffsetRange[],
  window: OffsetRange,
  gaps: readonly OffsetRange[],
): number {
  let count = 0;
  for (const range of ranges) {
    const from = Math.max(range.from, window.from);
    const to = Math.min(range.to, window.to);
    if (from >= to) continue;
    let offsets = to - from;
    for (const gap of gaps) offsets -= Math.max(0, Math.min(to, gap.to) - Math.max(from, gap.from));
    count += spansGap(0, offsets) ? 1 : offsets;
  }
  return count;
}

/** Groups ranges by message shard. They may overlap and be in any order. */
export function groupByShard(
  ranges: Iterable<{ readonly shard: number; readonly offset: number; readonly to: number }>,
): RangesByShard {
  const byShard = new Map<number, OffsetRanges>();
  for (const { shard, offset, to } of [...ranges].sort((a, b) => a.offset - b.offset)) {
    const set = byShard.get(shard) ?? new OffsetRanges();
    byShard.set(shard, set);
    set.add(offset, to);
  }
  return byShard;
}
