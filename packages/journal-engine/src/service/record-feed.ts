// Sends a shard's new records to one subscriber together with the log end, so that the subscriber need not read them.
//
// Invariants:
//   - A page has all records from its `from` to its `next`, except those that the writer's hints omit. It then names the
//     lowest version of those hints. A page is read just before it is sent, and is not kept.
//   - The feed has no backlog. It omits large records, and all records while the subscriber is slow. The subscriber
//     learns the log end in any case, and reads what is missing.
//   - The subscriber's own appends are omitted, because their outcomes tell it their offsets. The records before such an
//     append are sent before its outcome.
//   - Records wait for a timer only if the demand is `batched` and a page was sent recently. They wait at most BATCH_MS.
//   - Records that the subscriber does not need get no page of their own while they are frequent and the demand is
//     `batched`. The next page covers them, or a report of the progress after PROGRESS_MS.

import { ArrivalRate } from '@robustmq/stdx/arrival-rate';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { FeedFilter, PageDemand, ShardId, ShardStorage, StoredRecord } from '@robustmq/storage-adapter';
import { recordBytes } from '../batch/batch-encoder.js';
import type { RangeHint } from '../transport/append-frame.js';
import { encodePage } from '../transport/read-response-codec.js';
import { boundedRead } from './read-size-limits.js';

/** The interval between pages under a `batched` demand. */
const BATCH_MS = 5;
/** The interval between pages without records. It bounds the age of the subscriber's log end. */
const PROGRESS_MS = { min: 50, perSubscriber: 3, max: 100 };
/** The delay before a log end is reported that only the subscriber's own appends moved, in case an outcome is lost. */
const OWN_END_MS = 100;
/** Maximum encoded size of a page. Beyond it, the overhead of a read is negligible. */
const PAGE_BYTES_MAX = 512 * KiB;
const NO_RECORDS = encodePage([]);

/** The offsets from `from` to `to`, exclusive. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

export interface FeedPage {
  readonly page: Buffer;
  readonly from: number;
  readonly next: number;
  readonly filter: FeedFilter | undefined;
  readonly omittedBytes: number | undefined;
}

/** A hint whose range is in offsets. */
interface StoredHint extends RangeHint {
  readonly omittedBytes: number;
}

/** The subscriber's stream. */
export interface FeedOutput {
  /** Returns whether the stream accepts pages. */
  hasCapacity(): boolean;
  /** Schedules a write at the end of this event-loop iteration, after the callbacks that are already scheduled. */
  scheduleWrite(): void;
  send(pages: readonly FeedPage[], end: number): void;
}

export interface RecordFeedDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly output: FeedOutput;
  readonly subscriberCount: () => number;
}

export class RecordFeed {
  readonly #shard: ShardId;
  readonly #deps: RecordFeedDeps;
  readonly #demand: Exclude<PageDemand, 'none'>;
  /** The first offset that has been neither sent nor omitted. */
  #next: number;
  #end: number;
  /** The subscriber's own appends from `#next` on, in offset order. */
  #own: OffsetRange[] = [];
  /** The hints from `#next` on, in offset order. */
  #hints: StoredHint[] = [];
  #state: 'idle' | 'scheduled' | 'reading' | 'closed' = 'idle';
  /** The number of records that `#hints` omit. */
  #omitted = 0;
  readonly #hintRate = new ArrivalRate();
  #areHintsFrequent = false;
  #batching: { readonly dueMs: number; readonly timer: Timer } | undefined;
  #sentMs = Number.NEGATIVE_INFINITY;
  #ownEnd: Timer | undefined;

  constructor(
    start: { readonly shard: ShardId; readonly from: number; readonly demand: Exclude<PageDemand, 'none'> },
    deps: RecordFeedDeps,
  ) {
    this.#shard = start.shard;
    this.#demand = start.demand;
    this.#next = start.from;
    this.#end = start.from;
    this.#deps = deps;
  }

  /** The offset at which a feed that replaces this one continues. */
  get next(): number {
    return this.#next;
  }

  onEnd(end: number): void {
    this.#end = Math.max(this.#end, end);
    this.#schedule();
  }

  /** Called when an append of the subscriber is committed, before its outcome is sent. */
  onOwnAppend(range: OffsetRange): void {
    // A retried append has an old offset. During a read the list must not grow, because the read may be slow.
    if (range.from < (this.#own.at(-1)?.to ?? this.#next) || this.#state === 'reading') return;
    this.#own.push(range);
    this.onEnd(range.to);
  }

  /** Called when another client's append is committed with a hint for the subscriber. */
  onHint({ listener, version, from, to, needed }: RangeHint, append: OffsetRange & { readonly bytes?: number }): void {
    const { from: firstOffset, bytes = 0 } = append;
    if (firstOffset + from < (this.#hints.at(-1)?.to ?? this.#next) || this.#state === 'reading') return;
    const omittedBytes = Math.floor((bytes * (to - from - needed.length)) / (append.to - firstOffset));
    this.#hints.push({ listener, version, from: firstOffset + from, to: firstOffset + to, needed, omittedBytes });
    this.#omitted += to - from - needed.length;
    this.#areHintsFrequent = this.#hintRate.record(this.#deps.clock.now(), PROGRESS_MS.min / 2) === 'frequent';
    this.onEnd(firstOffset + to);
  }

  close(): void {
    this.#state = 'closed';
    this.#batching?.timer.cancel();
    this.#ownEnd?.cancel();
  }

  #schedule(): void {
    if (this.#state !== 'idle' || this.#next >= this.#end) return;
    this.#state = 'scheduled';
    // The deferral lets onOwnAppend() follow onEnd(). A read from the tail cache completes before the write.
    this.#deps.clock.setImmediate(() => this.#advance());
    this.#deps.output.scheduleWrite();
  }

  #advance(): void {
    if (this.#state === 'closed') return;
    const { clock, output } = this.#deps;
    const dueMs = this.#sentMs + this.#intervalMs();
    if (dueMs > clock.now()) {
      this.#batchUntil(dueMs);
      return;
    }
    this.#batching?.timer.cancel();
    this.#batching = undefined;
    const ranges = rangesBetween(this.#own, { from: this.#next, to: this.#end });
    const hints = this.#hints;
    this.#own = [];
    this.#hints = [];
    this.#omitted = 0;
    this.#next = this.#end;
    if (ranges.length > 0) {
      void this.#send(ranges, hints, this.#end);
      return;
    }
    this.#state = 'idle';
    this.#ownEnd ??= clock.setTimer(OWN_END_MS, () => {
      this.#ownEnd = undefined;
      if (this.#state !== 'reading') output.send([], this.#next);
    });
  }

  async #send(ranges: readonly OffsetRange[], hints: readonly StoredHint[], end: number): Promise<void> {
    const { clock, output } = this.#deps;
    this.#state = 'reading';
    const pages: FeedPage[] = [];
    let maxBytes = output.hasCapacity() ? PAGE_BYTES_MAX : 0;
    for (const range of ranges.flatMap((whole) => splitAtLargeOmissions(whole, hints))) {
      const within = hints.filter(({ from, to }) => range.from <= from && to <= range.to);
      // The subscriber's own read will report the error.
      const page = maxBytes > 0 ? await this.#read(range, within, maxBytes).catch(() => undefined) : undefined;
      if (page === undefined) break;
      pages.push(page);
      maxBytes -= page.page.length;
    }
    if (this.#state !== 'reading') return;
    this.#state = 'idle';
    output.send(pages, end);
    this.#sentMs = clock.now();
    this.#schedule();
  }

  /** Returns how long after the previous page the next one is due. */
  #intervalMs(): number {
    if (this.#demand === 'immediate' || this.#own.length > 0) return 0;
    if (this.#omitted < this.#end - this.#next || !this.#areHintsFrequent) return BATCH_MS;
    const { min, perSubscriber, max } = PROGRESS_MS;
    return Math.min(Math.max(min, this.#deps.subscriberCount() * perSubscriber), max);
  }

  #batchUntil(dueMs: number): void {
    const { clock } = this.#deps;
    this.#state = 'idle';
    if (this.#batching?.dueMs === dueMs) return;
    this.#batching?.timer.cancel();
    const timer = clock.setTimer(Math.ceil(dueMs - clock.now()), () => {
      this.#sentMs = Number.NEGATIVE_INFINITY; // due, even if the timer is a little early
      this.#schedule();
    });
    this.#batching = { dueMs, timer };
  }

  /** Returns as much of the range as fits, or undefined if its first record is too large. */
  async #read(
    { from, to }: OffsetRange,
    hints: readonly StoredHint[],
    maxBytes: number,
  ): Promise<FeedPage | undefined> {
    const filter = oldestOf(hints);
    const omittedBytes = filter && hints.reduce((sum, hint) => sum + hint.omittedBytes, 0);
    if (omittedCount(hints) === to - from) return { page: NO_RECORDS, from, next: to, filter, omittedBytes };
    // The omitted records of a whole progress interval may not fit into one read.
    const start = hints.reduce((next, hint) => (hint.from === next && hint.needed.length === 0 ? hint.to : next), from);
    const options = boundedRead({ from: start, maxRecords: to - start, maxBytes });
    const { records: all, next } = await this.#deps.storage.read(this.#shard, options);
    const records = filter ? neededOf(all, hints) : all;
    if (recordBytes(records) <= maxBytes) return { page: encodePage(records), from, next, filter, omittedBytes };
    let bytes = 0;
    const count = records.findIndex((record) => {
      bytes += recordBytes([record]);
      return bytes > maxBytes;
    });
    const cut = records[count];
    return count > 0 && cut
      ? { page: encodePage(records.slice(0, count)), from, next: cut.offset, filter, omittedBytes }
      : undefined;
  }
}

/** Returns the parts of `whole` that are not in `omitted`. */
function rangesBetween(omitted: readonly OffsetRange[], whole: OffsetRange): OffsetRange[] {
  const ranges: OffsetRange[] = [];
  let { from } = whole;
  for (const range of omitted) {
    if (from < range.from) ranges.push({ from, to: range.from });
    from = range.to;
  }
  if (from < whole.to) ranges.push({ from, to: whole.to });
  return ranges;
}

/** Gives each large append that the subscriber does not need its own range, which is then not read. */
function splitAtLargeOmissions(whole: OffsetRange, hints: readonly StoredHint[]): OffsetRange[] {
  const large = hints.filter(
    ({ from, to, needed, omittedBytes }) =>
      omittedBytes > PAGE_BYTES_MAX && needed.length === 0 && whole.from <= from && to <= whole.to,
  );
  return large.length === 0 ? [whole] : [...large, ...rangesBetween(large, whole)].sort((a, b) => a.from - b.from);
}

function oldestOf(hints: readonly StoredHint[]): FeedFilter | undefined {
  let oldest: FeedFilter | undefined;
  for (const hint of hints) if (oldest === undefined || hint.version < oldest.version) oldest = hint;
  return oldest;
}

const omittedCount = (hints: readonly StoredHint[]): number =>
  hints.reduce((sum, { from, to, needed }) => sum + to - from - needed.length, 0);

/** Returns the records that no hint omits. Both lists are in offset order. */
function neededOf(records: readonly StoredRecord[], hints: readonly StoredHint[]): StoredRecord[] {
  let current = 0;
  let passed = 0;
  return records.filter(({ offset }) => {
    let hint = hints[current];
    for (; hint !== undefined && hint.to <= offset; passed = 0) hint = hints[++current];
    if (hint === undefined || offset < hint.from) return true;
    const index = offset - hint.from;
    while ((hint.needed[passed] ?? index) < index) passed++;
    return hint.needed[passed] === index;
  });
}
