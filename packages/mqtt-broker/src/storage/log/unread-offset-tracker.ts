// Tracks the unread offset ranges of one reader. The reader is "live" in a shard that has no unread ranges.
//
// Invariants:
//   - A live reader has received all dispatched messages of the shard, and receives new messages directly.
//   - Every stored message that the reader has yet to receive is in an unread range or in the offline index.
//   - Unread messages in a preceding shard, and imported messages, are delivered before later messages in other shards.
//     So are those of an earlier period (routing-periods.ts). No range that the reader is given spans two periods.
//   - A list of offsets that predates a shard has no entry for it, and the reader starts at the beginning of that shard.

import { assert } from '@robustmq/stdx/assert';
import { highestOffsets } from './compact-offsets.js';
import type { StoredAt } from './message-position.js';
import { type OffsetRange, OffsetRanges } from './offset-ranges.js';
import type { RecordCounter } from './record-counter.js';
import type { RoutingPeriods } from './routing-periods.js';

/** One reader's view of the offline index. */
export interface OfflineIndexView {
  /**
   * The sequence number of the next backlog scan (backlog-scan.ts). A reader saves this number when it is created, and
   * passes it as `search` to the methods below. The methods then ignore the unscanned ranges of later scans, which were
   * added for other readers.
   */
  readonly nextScan: number;
  firstFrom(at: StoredAt, search: number): number | undefined;
  /** Returns the recorded ranges from a position onward, in order. They may overlap. */
  valuesFrom(at: StoredAt, search: number): Iterable<OffsetRange>;
  /**
   * Returns whether the reader should wait for the running backlog scan. `since` holds the offsets at which the reader
   * went offline. The reader waits if the scan has so many records left after those offsets that reading them itself
   * would cost too much.
   */
  awaitsScan(since: readonly number[], search: number): boolean;
}

/** A range of the log to read next. `to` is exclusive. */
export interface UnreadRange extends StoredAt {
  readonly to: number;
}

/** The order between message shards (message-shards.ts). */
export interface ShardOrder {
  /** Returns whether a reader must finish the first shard before it reads the second. */
  precedes(earlier: number, later: number): boolean;
  generationOf(shard: number): number | undefined;
  readonly periods: RoutingPeriods;
}

/** Returns whether a reader must receive the first message before the second. */
export function isBefore(order: ShardOrder, one: StoredAt, other: StoredAt): boolean {
  if (one.shard === other.shard) return one.offset < other.offset;
  if (order.precedes(one.shard, other.shard)) return true;
  return !order.precedes(other.shard, one.shard) && order.periods.of(one).number < order.periods.of(other).number;
}

export interface LogPositionsDeps {
  /** Returns the offset after the last dispatched message of a shard. */
  readonly endOf: (shard: number) => number;
  /** Returns `endOf` for all shards. */
  readonly ends: () => readonly number[];
  readonly order: ShardOrder;
  /** The end of the reader's imported messages in shard 0 (sessions/state/imported-queue.ts). */
  readonly importedEnd?: number;
  readonly places: OfflineIndexView;
}

/** The last result of dropBelow() for each argument, so that the readers of a fleet keep sharing one list. */
const lastRaised = new WeakMap<readonly number[], readonly number[]>();

/** The read positions of one persistent session, or of a shared subscription with a persistent member. */
export class UnreadOffsetTracker {
  readonly #deps: LogPositionsDeps;
  readonly #scan: number;
  /** The offsets at which the reader went offline, by shard. Undefined while it is online. */
  #offlineSince: readonly number[] | undefined;
  /** By shard, the offset below which the reader reads every record instead of relying on the offline index. */
  #readTo: ReadonlyMap<number, number> | undefined;
  /** Unread ranges by shard, excluding those still in the offline index. */
  #unread: Map<number, OffsetRanges> | undefined;

  /** Creates an offline reader that has read up to these offsets. */
  constructor(offsets: readonly number[], deps: LogPositionsDeps) {
    this.#deps = deps;
    this.#scan = deps.places.nextScan;
    this.#offlineSince = offsets;
  }

  get isOffline(): boolean {
    return this.#offlineSince !== undefined;
  }

  /**
   * Whether the reader should stay offline until the shared backlog scan finishes, instead of scanning the log itself.
   */
  get awaitsScan(): boolean {
    return this.#offlineSince !== undefined && this.#deps.places.awaitsScan(this.#offlineSince, this.#scan);
  }

  /** Returns the offset from which the reader relies on the offline index. */
  offlineSince(shard: number): number | undefined {
    return this.#offlineSince && (this.#offlineSince[shard] ?? 0);
  }

  /** Returns `offlineSince` for every shard, or no offsets if the reader is online. */
  #sinceByShard(): readonly number[] {
    const since = this.#offlineSince;
    if (since === undefined) return [];
    const ends = this.#deps.ends();
    return since.length < ends.length ? ends.map((_, shard) => since[shard] ?? 0) : since;
  }

  /** Marks the reader as online, and copies its ranges from the offline index. */
  arrive(): void {
    this.#continueReading();
    const since = this.#sinceByShard();
    this.#offlineSince = undefined;
    for (const [shard, offset] of since.entries())
      for (const { from, to } of this.#deps.places.valuesFrom({ shard, offset }, this.#scan))
        this.#open(shard).add(from, to);
  }

  /** Marks the reader as offline. New offsets are recorded in the offline index (offline-index.ts). */
  leave(): void {
    this.#offlineSince ??= this.#deps.ends();
    this.#continueReading();
  }

  /**
   * Makes the reader read every record below these offsets, regardless of the offline index. This includes messages
   * that are dispatched after the reader goes offline.
   */
  readBelow(offsets: ReadonlyMap<number, number>): void {
    this.#readTo = highestOffsets(this.#readTo, offsets);
    this.#continueReading();
  }

  #continueReading(): void {
    const offsets = this.#readTo;
    if (!this.isOffline || offsets === undefined) return;
    const since = this.#sinceByShard();
    const ends = new Map(Array.from(offsets, ([shard, to]) => [shard, Math.min(to, this.#deps.endOf(shard))]));
    for (const [shard, to] of ends) this.takeOver({ shard, offset: since[shard] ?? to, to });
    this.#offlineSince = since.map((offset, shard) => Math.max(offset, ends.get(shard) ?? 0));
    if (Array.from(offsets).every(([shard, to]) => ends.get(shard) === to)) this.#readTo = undefined;
  }

  /** Returns whether the reader receives the shard's messages directly. Valid only for an online reader. */
  isLive(shard: number): boolean {
    if (this.#unread === undefined) return true;
    if (this.#unread.has(shard)) return false;
    if ((this.#unread.get(0)?.first?.from ?? Number.POSITIVE_INFINITY) < (this.#deps.importedEnd ?? 0)) return false;
    const { order } = this.#deps;
    for (const other of this.#unread.keys())
      if (order.precedes(other, shard) || order.periods.hasEnded(this.#firstIn(other))) return false;
    return true;
  }

  /** Whether there are unread ranges. */
  get hasUnread(): boolean {
    return this.#unread !== undefined;
  }

  /** Valid only for an online reader. */
  hasUnreadBelow(offsets: ReadonlyMap<number, number>): boolean {
    for (const shard of this.#unread?.keys() ?? [])
      if (this.#firstIn(shard).offset < (offsets.get(shard) ?? 0)) return true;
    return false;
  }

  /** Yields the unread ranges that are not in the offline index. They are below `offlineSince`. */
  *unindexedRanges(): Generator<UnreadRange> {
    this.#continueReading();
    for (const [shard, ranges] of this.#unread ?? [])
      for (const { from, to } of ranges.values()) yield { shard, offset: from, to };
  }

  /** Yields all unread ranges. They may overlap. */
  *unreadRanges(): Generator<UnreadRange> {
    yield* this.unindexedRanges();
    for (const [shard, offset] of this.#sinceByShard().entries())
      for (const { from, to } of this.#deps.places.valuesFrom({ shard, offset }, this.#scan))
        yield { shard, offset: from, to };
  }

  /** Returns the number of records in the unread ranges. Some of them may not match the reader. */
  waiting(counter: RecordCounter): number {
    let records = 0;
    for (const [shard, ranges] of this.#unread ?? [])
      for (const { from, to } of ranges.values()) records += counter.count(shard, from, to);
    for (const [shard, offset] of this.#sinceByShard().entries()) {
      let end = offset; // ranges of several filters may overlap
      for (const { from, to } of this.#deps.places.valuesFrom({ shard, offset }, this.#scan)) {
        records += counter.count(shard, Math.max(from, end), to);
        end = Math.max(end, to);
      }
    }
    return records;
  }

  /** Yields the first position in each shard that waiting() counts. */
  *firstWaiting(): Generator<StoredAt> {
    const { places } = this.#deps;
    for (const [shard, ranges] of this.#unread?.entries() ?? [])
      for (const { from } of ranges.values()) {
        yield { shard, offset: from };
        break;
      }
    for (const [shard, since] of this.#sinceByShard().entries()) {
      const offset = places.firstFrom({ shard, offset: since }, this.#scan);
      if (offset !== undefined) yield { shard, offset };
    }
  }

  /** Adds an unread range from the reader's previous broker or from a checkpoint. */
  takeOver({ shard, offset, to }: UnreadRange): void {
    assert(this.isOffline, 'unread ranges must be set while offline');
    if (offset >= to) return;
    const ranges = this.#open(shard);
    if (offset >= ranges.end) ranges.add(offset, to);
    else ranges.merge([{ from: offset, to }]);
  }

  /** Marks everything from this position on as unread. The offline index lacks what the reader has already read. */
  rewind(from: StoredAt): void {
    assert(this.isOffline, 'a rewound reader must be offline');
    this.arrive();
    this.leave();
    this.takeOver({ ...from, to: this.#deps.endOf(from.shard) });
  }

  /** Marks a message as unread because the reader cannot accept it now. */
  markUnread({ shard, offset }: StoredAt): void {
    this.#open(shard).add(offset);
  }

  /** Called when the reader has received everything before this position. */
  moveTo({ shard, offset }: StoredAt): void {
    const ranges = this.#unread?.get(shard);
    ranges?.dropBelow(offset);
    this.#unread?.delete(shard);
    if (ranges?.isEmpty === false) this.#unread?.set(shard, ranges); // moves the shard to the end of the map
    if (this.#unread?.size === 0) this.#unread = undefined;
  }

  /** Shards are read by number, except that publisher shards take turns, so that a busy one cannot starve the others. */
  next(): UnreadRange | undefined {
    if (this.#unread === undefined) return undefined;
    const { order } = this.#deps;
    let [shard] = this.#unread.keys();
    assert(shard !== undefined, 'a lagging reader must have an unread range');
    if ((order.generationOf(shard) ?? 1) === 1)
      for (const other of this.#unread.keys())
        if (other < shard && (order.generationOf(other) ?? 1) === 1) shard = other;
    return this.#earliestBefore(this.#firstIn(shard));
  }

  /** Returns the range that must be read first of those that precede this position, or else the position itself. */
  #earliestBefore<At extends StoredAt>(at: At): At | UnreadRange {
    let earliest: At | UnreadRange = at;
    for (const shard of this.#unread?.keys() ?? []) {
      const range = this.#firstIn(shard);
      if (isBefore(this.#deps.order, range, earliest)) earliest = range;
    }
    return earliest;
  }

  /** Like next(), but only for a range that starts below these offsets. */
  nextBelow(offsets: readonly number[]): UnreadRange | undefined {
    let found: UnreadRange | undefined;
    for (const shard of this.#unread?.keys() ?? []) {
      const range = this.#firstIn(shard);
      if (range.offset >= (offsets[shard] ?? 0)) continue;
      if (found === undefined || isBefore(this.#deps.order, range, found)) found = range;
    }
    const next = found && this.next();
    return next && next.offset < (offsets[next.shard] ?? 0) ? next : found;
  }

  /** Like next(), but only for a range that must be read to reach this position. */
  nextUpTo(at: StoredAt): UnreadRange | undefined {
    const own = this.#unread?.has(at.shard) ? this.#firstIn(at.shard) : undefined;
    const earliest = this.#earliestBefore(own !== undefined && own.offset <= at.offset ? own : at);
    return earliest === at ? undefined : this.#firstIn(earliest.shard);
  }

  /** Returns the end of the range that starts at this position, or undefined if the reader has moved since. */
  endOfRange({ shard, offset }: StoredAt): number | undefined {
    return this.#unread?.get(shard)?.first?.from === offset ? this.#firstIn(shard).to : undefined;
  }

  /** Returns the lowest unread offset of each shard. */
  lowest(): number[] {
    this.#continueReading();
    return this.#deps.ends().map((_, shard) => this.#lowestIn(shard));
  }

  /** Gives up the messages below these offsets, which must have been dispatched. */
  dropBelow(offsets: readonly number[]): void {
    for (const shard of this.#unread ? [...this.#unread.keys()] : [])
      this.moveTo({ shard, offset: offsets[shard] ?? 0 });
    const since = this.#offlineSince;
    if (since === undefined || offsets.every((offset, shard) => offset <= (since[shard] ?? 0))) return;
    const raised = this.#sinceByShard().map((offset, shard) => Math.max(offset, offsets[shard] ?? 0));
    const last = lastRaised.get(offsets) ?? offsets;
    this.#offlineSince = raised.every((offset, shard) => offset === last[shard]) ? last : raised;
    lastRaised.set(offsets, this.#offlineSince);
  }

  #lowestIn(shard: number): number {
    const unread = this.#unread?.get(shard)?.first;
    if (unread !== undefined) return unread.from;
    const since = this.offlineSince(shard);
    const indexed = since === undefined ? undefined : this.#deps.places.firstFrom({ shard, offset: since }, this.#scan);
    return indexed ?? Math.max(this.#deps.endOf(shard), since ?? 0);
  }

  #firstIn(shard: number): UnreadRange {
    const first = this.#unread?.get(shard)?.first;
    assert(first !== undefined, 'a listed shard must have an unread range');
    const { end } = this.#deps.order.periods.of({ shard, offset: first.from });
    return { shard, offset: first.from, to: Math.min(first.to, end) };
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
