import { assert } from '@robustmq/stdx/assert';
import type { StoredAt } from '../../storage/log/message-position.js';
import { type OffsetRange, OffsetRanges, type RangesByShard } from '../../storage/log/offset-ranges.js';

/**
 * The offsets of stored messages that match one filter, by message shard. An offset is retained while an offline
 * session needs it.
 */
export abstract class FilterOffsets {
  #byShard: Map<number, OffsetRanges> | undefined;

  /**
   * For each shard, lowers the value in `offsets` to the first offset that an offline session still needs. Runs
   * incrementally, because many sessions may share the filter.
   */
  abstract lower(offsets: Map<number, number>): Iterable<void>;

  get isEmpty(): boolean {
    return this.#byShard === undefined;
  }

  /** Number of ranges in all shards. */
  get size(): number {
    let size = 0;
    for (const ranges of this.#byShard?.values() ?? []) size += ranges.size;
    return size;
  }

  get byShard(): RangesByShard | undefined {
    return this.#byShard;
  }

  in(shard: number): OffsetRanges | undefined {
    return this.#byShard?.get(shard);
  }

  add({ shard, offset }: StoredAt): void {
    (this.#byShard?.get(shard) ?? this.#open(shard)).add(offset);
  }

  /** Inserts offsets found by a backlog scan, which may precede offsets that were already added. */
  merge(shard: number, found: Iterable<OffsetRange>): void {
    (this.#byShard?.get(shard) ?? this.#open(shard)).merge(found);
  }

  /**
   * Incrementally drops offsets that no session needs. A session that disconnects meanwhile needs only later offsets.
   */
  *dropUnneeded(): Generator<void> {
    const needed = new Map(Array.from(this.#byShard ?? [], ([shard, { end }]) => [shard, end]));
    yield* this.lower(needed);
    for (const [shard, offset] of needed) {
      const ranges = this.#byShard?.get(shard);
      ranges?.dropBelow(offset);
      if (ranges?.isEmpty) this.#byShard?.delete(shard);
    }
    if (this.#byShard?.size === 0) this.#byShard = undefined;
  }

  coalesce(rangesMax: number): void {
    for (const ranges of this.#byShard?.values() ?? []) ranges.coalesce(rangesMax);
  }

  #open(shard: number): OffsetRanges {
    assert(this.#byShard?.has(shard) !== true, 'a shard must have only one offset list');
    const ranges = new OffsetRanges();
    this.#byShard ??= new Map();
    this.#byShard.set(shard, ranges);
    return ranges;
  }
}
