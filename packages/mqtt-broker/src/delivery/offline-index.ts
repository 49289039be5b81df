// The places in the log of messages that wait for sessions and share groups which do not read at the moment.
//
// Every stored message is matched once, when it is handed out. Its place is then noted with the filters that match it:
// once for each filter, however many sessions have it. A session that comes back reads these places and no others, so
// what a return costs depends on the messages that are for it.
//
// Messages stored before this start were not matched yet: that part of a shard is unexplored until WaitingSearch has
// been through it. A client that comes back earlier and was nearly up to date reads the little that is left for itself,
// and need not wait until a long log is searched. Others wait: a fleet of which each client read the whole log would
// keep all clients out.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { inPortions } from '@robustmq/stdx/portioned-loop';
import type { PlacesAway, UnreadRange } from '../log/log-positions.js';
import { type OffsetRange, OffsetRanges } from '../log/offset-ranges.js';
import type { StoredAt } from '../log/stored-at.js';
import type { FilterPlaces } from './filter-places.js';

/** Ranges of the whole node: 64 MiB. Beyond it lists get coarser. */
const RANGES_MAX = 4_194_304;
/** A reader goes through so many unexplored records itself: a page. */
const RECORDS_WORTH_A_SEARCH = 256;
/**
 * A reader may also go through this part of the unexplored log: together all readers never read more than the search
 * does.
 */
const PART_READ_ALONE = 1 / 8;

interface Search {
  /** Aborted when a client waits for the search. */
  readonly awaited: AbortController;
  /** Records that may still be read by those who do not wait. */
  readAlone: number;
}

/** The places of stored messages by filter, on one broker. */
export class AwayPlaces {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Filters with noted places. */
  readonly #noted = new Set<FilterPlaces>();
  /** By message shard, ranges of the log that were not searched yet. */
  readonly #unexplored: OffsetRanges[];
  /** Ranges not yet searched for sessions that came after the search began. The next search covers them. */
  #unexploredNext: OffsetRanges[] | undefined;
  /** The number of the search that goes, or went last, through what is unexplored. */
  #searches = 0;
  /** The search that is under way. */
  #search: Search | undefined;

  /** What the message shards hold at this start is unexplored. */
  constructor(
    deps: { readonly clock: Clock; readonly logger: Logger },
    { starts, ends }: { readonly starts: readonly number[]; readonly ends: readonly number[] },
  ) {
    this.#clock = deps.clock;
    this.#logger = deps.logger;
    this.#unexplored = ends.map((end, shard) => {
      const ranges = new OffsetRanges();
      const start = starts[shard] ?? 0;
      if (start < end) ranges.add(start, end);
      return ranges;
    });
  }

  /** A message is handed out that matches these filters. */
  note(filters: readonly FilterPlaces[], at: StoredAt): void {
    for (const places of filters) {
      if (places.isEmpty) this.#noted.add(places);
      places.add(at);
    }
  }

  /**
   * Adds ranges for sessions that have come from an ended broker: messages there were not matched for them since they
   * read last.
   */
  addUnexplored(ranges: Iterable<UnreadRange>): void {
    this.#unexploredNext ??= this.#unexplored.map(() => new OffsetRanges());
    for (const { shard, offset, to } of ranges)
      if (offset < to) this.#unexploredNext[shard]?.merge([{ from: offset, to }]);
  }

  /** Whether too much is unexplored for a session to read it alone. */
  get needsSearch(): boolean {
    return this.#unexploredFrom([], this.#searches + 1) > RECORDS_WORTH_A_SEARCH;
  }

  /** Whether another search is needed; if so, it covers the ranges added meanwhile. */
  beginNext(): boolean {
    const next = this.#unexploredNext;
    this.#unexploredNext = undefined;
    if (next === undefined) return false;
    this.#searches++;
    for (const [shard, ranges] of next.entries()) this.#unexplored[shard]?.merge(ranges.values());
    return true;
  }

  unexplored(shard: number): OffsetRange | undefined {
    return this.#unexplored[shard]?.first;
  }

  /** Called when all messages below `to` were matched, or no session that is away needs them. */
  explored(shard: number, to: number, found: ReadonlyMap<FilterPlaces, OffsetRanges> = new Map()): void {
    for (const [places, ranges] of found) {
      this.#noted.add(places);
      places.merge(shard, ranges.values());
    }
    this.#unexplored[shard]?.dropBelow(to);
    assert((this.#unexplored[shard]?.first?.from ?? to) >= to, 'what was searched is not searched again');
  }

  /** From now on clients may wait for the search, until endSearch(). The signal aborts when one does. */
  beginSearch(): AbortSignal {
    this.#search ??= { awaited: new AbortController(), readAlone: this.#unexploredFrom([], this.#searches + 1) };
    return this.#search.awaited.signal;
  }

  /** Ends the search. The caller tells all sessions that wait for it. */
  endSearch(): void {
    this.#search = undefined;
  }

  #awaitsSearch(since: readonly number[], last: number): boolean {
    const search = this.#search;
    if (search === undefined) return false;
    const records = this.#unexploredFrom(since, last);
    if (records <= RECORDS_WORTH_A_SEARCH) return false;
    if (records <= search.readAlone * PART_READ_ALONE) {
      search.readAlone -= records;
      assert(search.readAlone >= 0, 'those who do not wait read a part of the log');
      return false;
    }
    search.awaited.abort();
    return true;
  }

  /** How many records behind these offsets were not searched for a reader, for which this is the last search. */
  #unexploredFrom(since: readonly number[], last: number): number {
    let records = 0;
    for (let shard = 0; shard < this.#unexplored.length; shard++)
      for (const ranges of this.#unexploredIn(shard, last))
        for (const { from, to } of ranges.valuesFrom(since[shard] ?? 0)) records += to - from;
    return records;
  }

  #unexploredIn(shard: number, last: number): OffsetRanges[] {
    const lists: OffsetRanges[] = [];
    const now = last >= this.#searches ? this.#unexplored[shard] : undefined;
    const next = last > this.#searches ? this.#unexploredNext?.[shard] : undefined;
    if (now !== undefined && !now.isEmpty) lists.push(now);
    if (next !== undefined && !next.isEmpty) lists.push(next);
    return lists;
  }

  /** The places for a reader with these filters; `filters` is told which filters have places at all. */
  of(filters: (noted: ReadonlySet<FilterPlaces>) => Iterable<FilterPlaces>): PlacesAway {
    const listsIn = (shard: number, search: number): OffsetRanges[] => {
      const lists = this.#unexploredIn(shard, search);
      for (const places of filters(this.#noted)) {
        const ranges = places.in(shard);
        if (ranges !== undefined) lists.push(ranges);
      }
      return lists;
    };
    return {
      nextSearch: this.#searches + 1,
      awaitsSearch: (since, search) => this.#awaitsSearch(since, search),
      firstFrom: ({ shard, offset }, search) => {
        let first: number | undefined;
        for (const ranges of listsIn(shard, search)) {
          const next = ranges.firstFrom(offset);
          if (next !== undefined && (first === undefined || next < first)) first = next;
        }
        return first;
      },
      valuesFrom: ({ shard, offset }, search) => {
        const lists = listsIn(shard, search);
        if (lists.length < 2) return lists[0]?.valuesFrom(offset) ?? [];
        return lists.flatMap((ranges) => [...ranges.valuesFrom(offset)]).sort((a, b) => a.from - b.from);
      },
    };
  }

  /** Drops places that no session needs any more. */
  async dropUnneeded(): Promise<void> {
    let ranges = 0;
    const noted = this.#noted;
    const steps = function* (): Generator<void> {
      for (const places of noted) {
        yield* places.dropUnneeded();
        ranges += places.size;
        if (places.isEmpty) noted.delete(places);
        yield;
      }
    };
    await inPortions(this.#clock, steps(), () => {});
    if (ranges > RANGES_MAX) await this.#thin(ranges);
  }

  async #thin(ranges: number): Promise<void> {
    assert(this.#noted.size > 0, 'places lie in lists');
    const each = Math.floor(RANGES_MAX / 2 / this.#noted.size);
    await inPortions(this.#clock, this.#noted, (places) => places.thin(each));
    this.#logger.warn(
      { ranges, rangesMax: RANGES_MAX },
      'more places of waiting messages were noted than fit: who comes back reads more of the log than its own messages',
    );
  }
}
