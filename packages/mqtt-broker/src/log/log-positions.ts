// The messages that a reader has not been handed yet: ranges of offsets, and none in a shard where it is live.
//
// Invariants:
//   - A live shard has handed everything up to its end to the reader, and hands it everything that comes.
//   - A stored message for the reader that it was not handed lies in a range, or was noted while the reader was away.
//   - Messages that wait in a shard that is not written any more come before those that came later in another one.

import { assert } from '@robustmq/stdx/assert';
import { type OffsetRange, OffsetRanges } from './offset-ranges.js';
import type { StoredAt } from './stored-at.js';

/** Places of messages for one reader, noted while it was away. */
export interface PlacesAway {
  /**
   * The number of the last search of the log that covers a reader which comes now: ranges of later searches are not for
   * it.
   */
  readonly nextSearch: number;
  firstFrom(at: StoredAt, search: number): number | undefined;
  /** The noted ranges from a place on, in order; they may overlap. */
  valuesFrom(at: StoredAt, search: number): Iterable<OffsetRange>;
  /**
   * Whether a search for all readers is under way behind these offsets, where too much lies for a reader of its own.
   */
  awaitsSearch(since: readonly number[], search: number): boolean;
}

/** A range of the log to read next; `to` is behind it. */
export interface UnreadRange extends StoredAt {
  readonly to: number;
}

export interface LogPositionsDeps {
  /** The end of what was handed out of a shard. */
  readonly endOf: (shard: number) => number;
  /** The ends of all shards. */
  readonly ends: () => readonly number[];
  /** Message shards that hold old messages and get no new ones. */
  readonly retired: ReadonlySet<number>;
  readonly places: PlacesAway;
}

/** The positions of one durable session, or of a shared subscription with a durable member. */
export class LogPositions {
  readonly #deps: LogPositionsDeps;
  readonly #shards: number;
  readonly #search: number;
  /** By shard, the position of the reader when it went away; undefined while it is here. */
  #awaySince: readonly number[] | undefined;
  /** By shard, the offset below which the reader reads all that is handed out while it is away. */
  #readTo: ReadonlyMap<number, number> | undefined;
  /** By shard, ranges that the reader has not read of the time in which it was here. */
  #unread: Map<number, OffsetRanges> | undefined;

  /** A reader that is away, and has read up to these offsets. */
  constructor(offsets: readonly number[], deps: LogPositionsDeps) {
    this.#deps = deps;
    this.#shards = offsets.length;
    this.#search = deps.places.nextSearch;
    this.#awaySince = offsets;
  }

  get isAway(): boolean {
    return this.#awaySince !== undefined;
  }

  /**
   * Whether the reader should stay away until the log has been searched for all readers, rather than read it for
   * itself.
   */
  get awaitsSearch(): boolean {
    return this.#awaySince !== undefined && this.#deps.places.awaitsSearch(this.#awaySince, this.#search);
  }

  /** The offset from which on the reader needs the places that are noted while it is away. */
  awaySince(shard: number): number | undefined {
    return this.#awaySince?.[shard];
  }

  /** From now on the reader is handed every message. */
  arrive(): void {
    this.#readOn();
    const since = this.#awaySince;
    if (since === undefined) return;
    this.#awaySince = undefined;
    for (const [shard, offset] of since.entries())
      for (const { from, to } of this.#deps.places.valuesFrom({ shard, offset }, this.#search))
        this.#open(shard).add(from, to);
  }

  /** From now on places of messages are noted for the reader (offline-index.ts). */
  leave(): void {
    this.#awaySince ??= this.#deps.ends();
    this.#readOn();
  }

  /**
   * Has the reader read everything below these offsets, whatever is noted while it is away: also messages that are
   * handed out when it has left.
   */
  readBelow(offsets: ReadonlyMap<number, number>): void {
    this.#readTo = new Map([...(this.#readTo ?? []), ...offsets]);
    this.#readOn();
  }

  #readOn(): void {
    const since = this.#awaySince;
    const offsets = this.#readTo;
    if (since === undefined || offsets === undefined) return;
    const ends = new Map(Array.from(offsets, ([shard, to]) => [shard, Math.min(to, this.#deps.endOf(shard))]));
    for (const [shard, to] of ends) this.takeOver({ shard, offset: since[shard] ?? to, to });
    this.#awaySince = since.map((offset, shard) => Math.max(offset, ends.get(shard) ?? 0));
    if (Array.from(offsets).every(([shard, to]) => ends.get(shard) === to)) this.#readTo = undefined;
  }

  /** Whether the reader is handed the messages of the shard as they come. Only of a reader that is here. */
  isLive(shard: number): boolean {
    if (this.#unread === undefined) return true;
    if (this.#unread.has(shard)) return false;
    if (this.#deps.retired.size > 0)
      for (const old of this.#unread.keys()) if (this.#deps.retired.has(old)) return false;
    return true;
  }

  /** Whether something is to be read. */
  get isBehind(): boolean {
    return this.#unread !== undefined;
  }

  /** All ranges that were not handed to a reader which goes on at another broker. Only of a reader that is away. */
  *left(): Generator<UnreadRange> {
    assert(this.isAway, 'a reader goes on elsewhere when it has left');
    this.#readOn();
    for (let shard = 0; shard < this.#shards; shard++) {
      for (const { from, to } of this.#unread?.get(shard)?.values() ?? []) yield { shard, offset: from, to };
      const since = this.#awaySince?.[shard] ?? Number.POSITIVE_INFINITY;
      for (const { from, to } of this.#deps.places.valuesFrom({ shard, offset: since }, this.#search))
        yield { shard, offset: from, to };
    }
  }

  /** How many records lie in what it has not been handed; some of them may not be for it. */
  waiting(): number {
    let records = 0;
    for (const ranges of this.#unread?.values() ?? []) for (const { from, to } of ranges.values()) records += to - from;
    for (const [shard, offset] of this.#awaySince?.entries() ?? []) {
      let end = offset; // ranges of several filters may overlap
      for (const { from, to } of this.#deps.places.valuesFrom({ shard, offset }, this.#search)) {
        records += Math.max(0, to - Math.max(from, end));
        end = Math.max(end, to);
      }
    }
    return records;
  }

  /** By shard, the first place that waiting() counts. */
  *firstWaiting(): Generator<StoredAt> {
    const { places } = this.#deps;
    for (const [shard, ranges] of this.#unread?.entries() ?? [])
      for (const { from } of ranges.values()) {
        yield { shard, offset: from };
        break;
      }
    for (const [shard, since] of this.#awaySince?.entries() ?? [])
      for (const { from } of places.valuesFrom({ shard, offset: since }, this.#search)) {
        yield { shard, offset: Math.max(from, since) };
        break;
      }
  }

  /** Adds a range that another broker had not handed to the reader. */
  takeOver({ shard, offset, to }: UnreadRange): void {
    assert(this.isAway, 'what it had not been handed elsewhere is known before it is here');
    if (offset < to) this.#open(shard).merge([{ from: offset, to }]);
  }

  /** A message that it cannot take now. */
  putOff({ shard, offset }: StoredAt): void {
    this.#open(shard).add(offset);
  }

  /** Called when the reader has everything before this place. */
  moveTo({ shard, offset }: StoredAt): void {
    const ranges = this.#unread?.get(shard);
    ranges?.dropBelow(offset);
    if (ranges?.isEmpty) this.#unread?.delete(shard);
    if (this.#unread?.size === 0) this.#unread = undefined;
  }

  next(): UnreadRange | undefined {
    if (this.#unread === undefined) return undefined;
    let shard = Number.POSITIVE_INFINITY;
    for (const candidate of this.#unread.keys()) {
      if (this.#deps.retired.has(candidate)) return this.#firstIn(candidate);
      if (candidate < shard) shard = candidate;
    }
    assert(shard < this.#shards, 'a reader that is behind has something to read');
    return this.#firstIn(shard);
  }

  /** The end of the range that begins here; undefined when the reader has moved since. */
  endOfRange({ shard, offset }: StoredAt): number | undefined {
    const first = this.#unread?.get(shard)?.first;
    return first?.from === offset ? first.to : undefined;
  }

  /** By shard, the lowest offset that was not handed to this reader. */
  lowest(): number[] {
    this.#readOn();
    return Array.from({ length: this.#shards }, (_, shard) => this.#lowestIn(shard));
  }

  #lowestIn(shard: number): number {
    const unread = this.#unread?.get(shard)?.first;
    if (unread !== undefined) return unread.from;
    const since = this.#awaySince?.[shard];
    const noted = since === undefined ? undefined : this.#deps.places.firstFrom({ shard, offset: since }, this.#search);
    return noted ?? Math.max(this.#deps.endOf(shard), since ?? 0);
  }

  #firstIn(shard: number): UnreadRange {
    const first = this.#unread?.get(shard)?.first;
    assert(first !== undefined, 'a shard is listed while something of it is to be read');
    return { shard, offset: first.from, to: first.to };
  }

  #open(shard: number): OffsetRanges {
    this.#unread ??= new Map();
    let ranges = this.#unread.get(shard);
    if (ranges === undefined) {
      ranges = new OffsetRanges();
      this.#unread.set(shard, ranges);
    }
    return ranges;
  }
}
