// Reads message shards for lagging consumers.
//
// Sessions that fall behind together read the same offsets. So the last page of each shard is cached, and
// concurrent reads of a page are coalesced (read-coalescer.ts).
//
// A command to a fleet leaves one message per device, at adjacent offsets. Storage reads and verifies a full batch even
// for one record. So a read of one record reads ahead if it closely follows another such read. Several of these small
// pages are cached, because each device reads from one page per command.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import {
  type AppendedPage,
  type Offset,
  type ShardId,
  type ShardStorage,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import { LRUCache } from 'lru-cache';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import { isErased } from '../../protocol/message.js';
import { expiryNow, OutgoingMessage } from '../../protocol/outgoing-message.js';
import { type MessagePage, type MessageRange, NO_RECORDS, PageRecords, type ReadMessage } from './message-page.js';
import type { StoredAt } from './message-position.js';
import { ReadCoalescer } from './read-coalescer.js';
import { RecordCounter } from './record-counter.js';
import { StoredMessage } from './stored-message.js';
import type { UnreadRange } from './unread-offset-tracker.js';

/** Default page size limit, regardless of the record count. It bounds the memory of a reading session. */
const PAGE_BYTES = 256 * 1024;
const RESEND_PAGE_RECORDS = 64;
/** The limits of a read-ahead. */
const READ_AHEAD = { maxRecords: 64, maxBytes: 16 * 1024 };
/** The number of cached pages of one-record reads, for all shards together. */
const SMALL_PAGES_MAX = 16;
/** The limits of keep(). A page soon expires, because retention may delete its records. */
const KEPT_PAGES = { max: 64, validMs: 1000 };

interface CachedPage {
  readonly shard: number;
  readonly from: number;
  readonly page: MessagePage;
}

export class CachedPageReader {
  readonly #storage: ShardStorage;
  readonly clock: Clock;
  readonly #logger: Logger;
  readonly #limitReporter: LimitViolationReporter;
  readonly #onLost: (range: { readonly shard: ShardId; readonly from: number; readonly to: number }) => void;
  readonly #shards: readonly ShardId[];
  readonly #cache: (CachedPage | undefined)[] = [];
  /** Newest first. */
  #smallPages: readonly CachedPage[] = [];
  /** By shard and consumer. */
  readonly #kept = new LRUCache<string, CachedPage & { readonly untilMs: number }>({ max: KEPT_PAGES.max });
  readonly #reads: ReadCoalescer[] = [];
  readonly #openedAt: readonly number[];
  #logStarts: readonly number[] = [];
  /** By shard, the offset below which records may have been erased. */
  #erasedBelow: readonly number[] = [];
  readonly #failures: RateLimitedLog;
  /** Separate, so that an outage of the storage does not hide a bug. */
  readonly #faults: RateLimitedLog;
  readonly counter: RecordCounter;
  /** Numbers the turns of the readers (shard-reader.ts). */
  turns = 0;
  /** The number of calls of forgetErased(). What was read before the last one may have been erased. */
  erasures = 0;
  bytesRead = 0;
  /** The approximate size of the records that filtered pages have omitted. */
  bytesOmitted = 0;
  /** Called when a queue finds records that retention has deleted. The callback drops them from its backlog. */
  onSkipped = (_queue: string | undefined, _range: UnreadRange): void => {};

  constructor(
    deps: {
      readonly storage: ShardStorage;
      readonly clock: Clock;
      readonly logger: Logger;
      readonly limitReporter: LimitViolationReporter;
      /** Called when no replica has these messages any more, once for each reader that reaches them. */
      readonly onLost: (range: { readonly shard: ShardId; readonly from: number; readonly to: number }) => void;
    },
    shards: readonly ShardId[],
    /** The log start of each shard when it was opened. */
    starts: readonly number[] = [],
  ) {
    this.#openedAt = starts;
    this.#storage = deps.storage;
    this.clock = deps.clock;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
    this.#faults = new RateLimitedLog(deps.clock, deps.logger, { level: 'error', linesMax: 2 });
    this.#logger = deps.logger;
    this.#limitReporter = deps.limitReporter;
    this.#onLost = deps.onLost;
    this.#shards = shards;
    const onFailed = (error: unknown) => this.onFailed('statistics', error);
    this.counter = new RecordCounter({ storage: deps.storage, onFailed }, shards);
  }

  /**
   * Reads messages from an offset, possibly more or fewer than requested. Skips messages deleted by retention. Errors:
   * StorageError.
   */
  async read(shard: number, range: MessageRange): Promise<MessagePage> {
    const { from } = range;
    if (from < this.#logStartOf(shard)) return this.#skipDeleted(shard, range, this.#logStartOf(shard));
    const cached = this.#takeKept(shard, range) ?? this.#cachedPage(shard, from);
    if (cached !== undefined) return cached;
    this.#reads[shard] ??= new ReadCoalescer((wanted) => this.#readPage(shard, wanted));
    const page = await this.#reads[shard].read(range);
    const logStart = this.#logStartOf(shard);
    return from < logStart && !page.isDeleted ? this.#skipDeleted(shard, range, logStart) : page;
  }

  /** Stops returning the cached messages below a log start, so that none is both recorded as deleted and delivered. */
  forgetBelow({ shard, offset }: StoredAt): void {
    if (offset > this.#logStartOf(shard)) this.#logStarts = this.logStarts.with(shard, offset);
  }

  /** Drops all pages, because storage has erased records below these offsets. */
  forgetErased(ends: readonly number[]): void {
    this.erasures++;
    this.#erasedBelow = this.#shards.map((_, shard) => Math.max(ends[shard] ?? 0, this.#erasedBelow[shard] ?? 0));
    this.#cache.length = 0;
    this.#smallPages = [];
    this.#kept.clear();
  }

  /** By shard, the last log start that storage has reported. The list is replaced, never changed. */
  get logStarts(): readonly number[] {
    if (this.#logStarts.length < this.#shards.length)
      this.#logStarts = this.#shards.map((_, shard) => this.#logStarts[shard] ?? this.#openedAt[shard] ?? 0);
    return this.#logStarts;
  }

  #logStartOf(shard: number): number {
    return this.logStarts[shard] ?? 0;
  }

  #skipDeleted(shard: number, { from, consumer }: MessageRange, logStart: number): MessagePage {
    this.#limitReporter.report('retention', { consumer, shard: at(this.#shards, shard), records: logStart - from });
    return { records: NO_RECORDS, next: logStart, isDeleted: true };
  }

  /**
   * Reads one message. Returns `deleted` below the log start, and undefined if it is compacted, erased or reported as lost.
   * Reads ahead, because resends are sequential.
   */
  async readAt(
    { shard, offset }: { readonly shard: number; readonly offset: number },
    consumer: string,
  ): Promise<OutgoingMessage | 'deleted' | undefined> {
    const cached = this.#cache[shard]?.page.records.messageAt(offset);
    if (cached && offset >= this.#logStartOf(shard)) return cached;
    const page = await this.read(shard, { from: offset, maxRecords: RESEND_PAGE_RECORDS, consumer });
    return page.isDeleted ? 'deleted' : page.records.messageAt(offset);
  }

  /** Takes a page that storage has sent unasked. A complete page is cached for the sessions that are slightly behind. */
  accept(shard: number, { from, records, next, filter, omittedBytes = 0 }: AppendedPage): MessagePage {
    const page = { records: this.#recordsOf(at(this.#shards, shard), records), next };
    // A page may arrive late, with records that have been erased since it was sent.
    if (filter === undefined && from >= (this.#erasedBelow[shard] ?? 0)) this.#cache[shard] = { shard, from, page };
    this.bytesOmitted += omittedBytes;
    return page;
  }

  /** Keeps a partly consumed page for the consumer's next read, which starts at `offset`. */
  keep(consumer: string, { shard, offset }: StoredAt, page: MessagePage): void {
    if (page.records.hasLargerThan(PAGE_BYTES)) return;
    this.#kept.set(`${shard} ${consumer}`, {
      shard,
      from: offset,
      page,
      untilMs: this.clock.now() + KEPT_PAGES.validMs,
    });
  }

  #takeKept(shard: number, { from, consumer }: MessageRange): MessagePage | undefined {
    if (this.#kept.size === 0) return undefined;
    const key = `${shard} ${consumer}`;
    const kept = this.#kept.get(key);
    this.#kept.delete(key);
    return kept?.from === from && this.clock.now() < kept.untilMs ? kept.page : undefined;
  }

  /** Logs a consumer's read failure. */
  onFailed(consumer: string, error: unknown): void {
    if (error instanceof StorageError)
      this.#failures.log({ consumer, error: errorMessage(error) }, 'stored messages could not be read; retrying');
    else this.#faults.log({ consumer, err: error }, 'stored messages could not be read or dispatched; retrying');
  }

  #cachedPage(shard: number, offset: number): MessagePage | undefined {
    const covers = (cached: CachedPage) => cached.shard === shard && offset >= cached.from && offset < cached.page.next;
    const last = this.#cache[shard];
    return (last !== undefined && covers(last) ? last : this.#smallPages.find(covers))?.page;
  }

  #followsSmallPage(shard: number, offset: number): boolean {
    return this.#smallPages.some(
      ({ shard: other, page }) => other === shard && offset >= page.next && offset < page.next + READ_AHEAD.maxRecords,
    );
  }

  async #readPage(shard: number, range: MessageRange): Promise<MessagePage> {
    const { from, maxRecords, maxBytes = PAGE_BYTES } = range;
    const id = at(this.#shards, shard);
    const limits = maxRecords === 1 && this.#followsSmallPage(shard, from) ? READ_AHEAD : { maxRecords, maxBytes };
    const { erasures } = this;
    try {
      // `from` originates from a storage offset.
      const found = await this.#storage.read(id, { from: from as Offset, ...limits });
      if (erasures !== this.erasures) return this.#readPage(shard, range);
      const page = { records: this.#recordsOf(id, found.records), next: found.next };
      const cached = { shard, from, page };
      this.#cache[shard] = cached;
      // A cached page retains the buffers that its records point into.
      if (maxRecords === 1 && found.records.every(({ payload }) => payload.buffer.byteLength <= PAGE_BYTES))
        this.#smallPages = [cached, ...this.#smallPages.slice(0, SMALL_PAGES_MAX - 1)];
      return page;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      if (error.resumeOffset !== undefined && error.resumeOffset > from) {
        this.#onLost({ shard: id, from, to: error.resumeOffset }); // skip permanently lost records
        return { records: NO_RECORDS, next: error.resumeOffset };
      }
      if (error.code !== 'OFFSET_OUT_OF_RANGE') throw error;
      const { logStart, end } = await this.#storage.describeShard(id);
      if (from > end) throw error; // the shard was truncated; cannot resume
      return this.#skipDeleted(shard, range, logStart);
    }
  }

  #recordsOf(id: ShardId, records: readonly StoredRecord[]): PageRecords {
    for (const { payload } of records) this.bytesRead += payload.length;
    return new PageRecords(records, (record) => this.#decode(id, record));
  }

  #decode(id: ShardId, { offset, payload }: StoredRecord): ReadMessage | undefined {
    try {
      const stored = new StoredMessage(payload);
      if (isErased(stored)) return undefined;
      return { offset, message: new OutgoingMessage(stored, expiryNow(this.clock, stored), 'chunk') };
    } catch (error) {
      // A corrupt record must not block the records after it.
      this.#logger.error({ shard: id, offset, error: errorMessage(error) }, 'a stored message cannot be read; skipped');
      this.#onLost({ shard: id, from: offset, to: offset + 1 });
      return undefined;
    }
  }
}
