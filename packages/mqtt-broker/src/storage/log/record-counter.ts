// Counts the records between two offsets of a message shard, for statistics. The difference of the offsets would
// include the gap that a restore or a recovery leaves (offset-gaps.ts). Storage does not list gaps, so a background
// search reads single records to locate them. It misses short gaps, so a count is an upper bound.

import { at } from '@robustmq/stdx/at';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { spansGap } from './offset-gaps.js';
import { type OffsetRange, unionOf } from './offset-ranges.js';

/** Shorter ranges are not searched. A restore skips this many offsets in four seconds. */
const SEARCH_OFFSETS_MIN = 2 ** 22;

/** The gaps below the log start that are remembered, because deleted records are counted too. */
const DELETED_GAPS_MAX = 16;

interface SearchResult {
  readonly logStart: number;
  /** All offsets below it have been searched. */
  readonly end: number;
  readonly gaps: readonly OffsetRange[];
}

const UNSEARCHED: SearchResult = { logStart: 0, end: 0, gaps: [] };

export interface RecordCounterDeps {
  readonly storage: Pick<ShardStorage, 'describeShard' | 'read'>;
  /** Called when a search fails. The next count starts another. */
  readonly onFailed: (error: unknown) => void;
}

export class RecordCounter {
  readonly #deps: RecordCounterDeps;
  readonly #shards: readonly ShardId[];
  readonly #results = new Map<number, SearchResult>();
  readonly #searches = new Map<number, Promise<void>>();

  constructor(deps: RecordCounterDeps, shards: readonly ShardId[]) {
    this.#deps = deps;
    this.#shards = shards;
  }

  /** `to` is exclusive. A range across a gap counts as 0 until the search, which this call starts, has located it. */
  count(shard: number, from: number, to: number): number {
    const { logStart, end, gaps } = this.#results.get(shard) ?? UNSEARCHED;
    const unsearchedFrom = Math.max(from, end);
    if (to - unsearchedFrom >= SEARCH_OFFSETS_MIN && !this.#searches.has(shard)) {
      const search = this.#search(shard).catch(this.#deps.onFailed);
      this.#searches.set(
        shard,
        search.finally(() => this.#searches.delete(shard)),
      );
    }
    if (spansGap(unsearchedFrom, to)) return 0;
    const start = Math.max(from, logStart);
    let records = Math.max(0, to - start);
    for (const gap of gaps) records -= Math.max(0, Math.min(to, gap.to) - Math.max(start, gap.from));
    return records;
  }

  /** Returns the gaps that have been located, in ascending order. */
  gapsOf(shard: number): readonly OffsetRange[] {
    return (this.#results.get(shard) ?? UNSEARCHED).gaps;
  }

  addGap(shard: number, gap: OffsetRange): void {
    this.#results.set(shard, {
      ...(this.#results.get(shard) ?? UNSEARCHED),
      gaps: unionOf([...this.gapsOf(shard), gap]),
    });
  }

  /** Resolves when the gaps of a range are located, or the search has failed. */
  async locateGaps(shard: number, { from, to }: OffsetRange): Promise<void> {
    this.count(shard, from, to);
    await this.#searches.get(shard);
  }

  /** Resolves when the running searches have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#searches.values());
  }

  async #search(shard: number): Promise<void> {
    const id = at(this.#shards, shard);
    const known = this.#results.get(shard) ?? UNSEARCHED;
    const { logStart, end } = await this.#deps.storage.describeShard(id);
    const found = await this.#gapsIn(id, Math.max(logStart, known.end), end);
    const deleted = this.gapsOf(shard).filter(({ to }) => to <= logStart).length;
    const kept = this.gapsOf(shard).slice(Math.max(0, deleted - DELETED_GAPS_MAX));
    this.#results.set(shard, { logStart, end, gaps: unionOf([...kept, ...found]) });
  }

  /** Gaps are far longer than the records between them, so the middle of a range with gaps is in a gap. */
  async #gapsIn(id: ShardId, from: number, to: number): Promise<OffsetRange[]> {
    if (to - from < SEARCH_OFFSETS_MIN) return [];
    const middle = from + Math.floor((to - from) / 2);
    const gapEnd = Math.min(to, await this.#firstRecordFrom(id, middle));
    if (gapEnd <= middle) return [];
    let gapStart = middle;
    for (let low = from; low < gapStart; ) {
      const probe = low + Math.floor((gapStart - low) / 2);
      if ((await this.#firstRecordFrom(id, probe)) >= gapEnd) gapStart = probe;
      else low = probe + 1;
    }
    const before = await this.#gapsIn(id, from, gapStart);
    return [...before, { from: gapStart, to: gapEnd }, ...(await this.#gapsIn(id, gapEnd, to))];
  }

  async #firstRecordFrom(id: ShardId, from: number): Promise<number> {
    try {
      const options = { from: from as Offset, maxRecords: 1, maxBytes: 1 }; // it lies between two storage offsets
      const { records, next } = await this.#deps.storage.read(id, options);
      return records[0]?.offset ?? next;
    } catch (error) {
      if (error instanceof StorageError && error.resumeOffset !== undefined) return from; // a corrupt record
      throw error;
    }
  }
}
