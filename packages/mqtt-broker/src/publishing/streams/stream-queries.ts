// Describes streams and pages through their messages, for operators.

import { at } from '@robustmq/stdx/at';
import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import type { ShardDescription } from '@robustmq/storage-adapter';
import { isErased } from '../../protocol/message.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import {
  type InspectedMessage,
  inspectRecords,
  type LogInspectionDeps,
  PageBuilder,
  type PageLimits,
  READ_RECORDS_MAX,
  type RecordPage,
} from '../../storage/log/message-inspection.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import type { RecordCounter } from '../../storage/log/record-counter.js';
import { DEFAULT_STORAGE } from '../../storage/log/storage-rules.js';
import type { Stream } from '../../storage/log/stream-shards.js';
import type { StreamInfo, StreamReader } from './stream-reader.js';

export interface StreamQueriesDeps extends LogInspectionDeps {
  readonly shards: Pick<MessageShards, 'streams' | 'storages'>;
  readonly counter: RecordCounter;
  readonly streamReader: Pick<StreamReader, 'streams'>;
}

export interface StreamSummary extends Omit<Stream, 'shard'> {
  /** A former stream was removed or renamed, and still has messages. */
  readonly state: 'active' | 'former';
  readonly logStart: number;
  readonly logEnd: number;
  readonly messages: number;
  /** The size of the records, without replicas and storage overhead. Undefined until the first sample is complete. */
  readonly bytes: number | undefined;
  readonly isSizeExact: boolean;
  /** The publish time of the oldest message. */
  readonly oldestMs: number | undefined;
}

export interface StreamQuery extends PageLimits {
  readonly name: string;
  readonly order: 'asc' | 'desc';
  /** The first message of the page, in its order. Default: the oldest for `asc`, and the newest for `desc`. */
  readonly from?: { readonly offset: number } | { readonly timestampMs: number } | undefined;
  readonly topicFilter?: string | undefined;
}

export interface StreamPage {
  readonly messages: readonly (InspectedMessage & { readonly offset: number })[];
  /** The offset at which the next page starts. Undefined at the end of the stream. */
  readonly next: number | undefined;
  readonly logStart: number;
  readonly logEnd: number;
  /** Whether the page skips records that are corrupt or lost. */
  readonly hasUnreadable: boolean;
}

interface SizeSample {
  readonly atMs: number;
  readonly logStart: number;
  readonly end: number;
  readonly messages: number;
  readonly bytes: number;
  readonly isExact: boolean;
  readonly oldestMs: number | undefined;
}

/** Storage does not report sizes, so the beginning of this many equal parts of a stream is read. */
const SAMPLE_PARTS = 16;
const SAMPLE_READS_PER_PART = 2;
/** How long a sample of a changing stream is used, unless the stream doubles. */
const SAMPLE_MS = 30_000;
/** Keeps the response within the timeout of a query between nodes. */
const WAIT_MS_MAX = 400;

export class StreamQueries {
  readonly #deps: StreamQueriesDeps;
  readonly #samples = new Map<number, SizeSample>();
  readonly #sampling = new Map<number, Promise<void>>();

  constructor(deps: StreamQueriesDeps) {
    this.#deps = deps;
  }

  /** Measures all streams, or those that have exactly this filter. Errors: StorageError. */
  async list(topicFilter?: string): Promise<StreamSummary[]> {
    const isWanted = ({ topicFilters }: StreamInfo) => topicFilter === undefined || topicFilters[0] === topicFilter;
    const wanted = this.#deps.streamReader.streams().filter(isWanted);
    const all = await Promise.all(wanted.map((stream) => this.#summarize(stream)));
    return all.filter(({ state, messages }) => state === 'active' || messages > 0);
  }

  async #summarize({ name, shard, state, topicFilters }: StreamInfo): Promise<StreamSummary> {
    const { storage, ids, clock, counter, shards } = this.#deps;
    const described = await storage.describeShard(at(ids, shard));
    const { logStart, end, config } = described;
    await waitAtMost(clock, WAIT_MS_MAX, this.#refreshSample(shard, described));
    const messages = counter.count(shard, logStart, end);
    const sample = this.#samples.get(shard);
    const active = shards.streams.active.find((one) => one.shard === shard);
    const backend = at(shards.storages, shard);
    return {
      name,
      state,
      topicFilter: at(topicFilters, 0),
      sinceMs: active?.sinceMs,
      store: active?.store ?? (backend === DEFAULT_STORAGE ? (config.durability?.kind ?? 'strict') : backend),
      retentionMs: config.retentionMs ?? 0,
      retentionBytes: config.retentionBytes ?? 0,
      logStart,
      logEnd: end,
      messages,
      bytes: sample && Math.round((sample.bytes * messages) / Math.max(1, sample.messages)),
      isSizeExact: sample?.isExact === true && sample.logStart === logStart && sample.end === end,
      oldestMs: messages === 0 ? undefined : sample?.oldestMs,
    };
  }

  async #refreshSample(shard: number, { logStart, end }: ShardDescription): Promise<void> {
    const { clock, counter } = this.#deps;
    counter.count(shard, logStart, end); // starts the search for offset gaps
    await counter.settled();
    const known = this.#samples.get(shard);
    if (known?.logStart === logStart && known.end === end) return;
    const isRecent = known?.logStart === logStart && clock.now() - known.atMs < SAMPLE_MS;
    if (isRecent && counter.count(shard, logStart, end) < 2 * known.messages) return;
    const sampling =
      this.#sampling.get(shard) ?? this.#sample(shard, logStart, end).finally(() => this.#sampling.delete(shard));
    this.#sampling.set(shard, sampling);
    await sampling;
  }

  async #sample(shard: number, logStart: number, end: number): Promise<void> {
    const { clock, counter } = this.#deps;
    const step = Math.max(READ_RECORDS_MAX, Math.ceil((end - logStart) / SAMPLE_PARTS));
    const total = { messages: counter.count(shard, logStart, end), bytes: 0, isExact: true };
    let oldestMs: number | undefined;
    for (let start = logStart; start < end; start += step) {
      const to = Math.min(end, start + step);
      const read = { from: start, records: 0, bytes: 0 };
      for (let left = SAMPLE_READS_PER_PART; left > 0 && read.from < to; left--) {
        await nextTurn(clock);
        const page = await inspectRecords(this.#deps, { shard, offset: read.from }, to - read.from);
        for (const { bytes, message } of page.records.filter(({ offset }) => offset < to)) {
          if (message !== undefined && !isErased(message)) oldestMs ??= message.publishedAtMs;
          read.records++;
          read.bytes += bytes;
        }
        read.from = page.next;
      }
      const unread = read.from < to ? counter.count(shard, read.from, to) : 0;
      total.bytes += read.bytes + (unread * read.bytes) / Math.max(1, read.records);
      total.isExact &&= unread === 0;
    }
    this.#samples.set(shard, { ...total, atMs: clock.now(), logStart, end, oldestMs });
  }

  /** Returns undefined if there is no such stream. Expired messages are included. Errors: StorageError. */
  async messages(query: StreamQuery): Promise<StreamPage | undefined> {
    const { storage, ids, streamReader } = this.#deps;
    const { name, order, from } = query;
    const shard = streamReader.streams().find((stream) => stream.name === name)?.shard;
    if (shard === undefined) return undefined;
    const id = at(ids, shard);
    // The boundary lies before the first message of an ascending page, and after that of a descending one.
    const shift = order === 'asc' ? 0 : 1;
    let boundary = order === 'asc' ? 0 : Number.POSITIVE_INFINITY;
    if (from !== undefined)
      boundary = 'offset' in from ? from.offset + shift : await storage.offsetAtTime(id, from.timestampMs + shift);
    const { logStart, end } = await storage.describeShard(id);
    const scan = new StreamScan(shard, query, this.#deps);
    const start = Math.min(Math.max(boundary, logStart), end);
    const next = await (order === 'asc' ? scan.forward(start, end) : scan.backward(start, logStart));
    return { messages: scan.page.messages, next, logStart, logEnd: end, hasUnreadable: scan.hasUnreadable };
  }
}

/** Each scan returns the offset at which the next page starts, or undefined if none is left. */
class StreamScan {
  readonly page: PageBuilder<{ readonly offset: number }>;
  hasUnreadable = false;
  readonly #shard: number;
  readonly #query: StreamQuery;

  constructor(shard: number, query: StreamQuery, deps: LogInspectionDeps) {
    this.page = new PageBuilder(deps, query);
    this.#shard = shard;
    this.#query = query;
  }

  async forward(start: number, end: number): Promise<number | undefined> {
    for (let from = start; from < end; ) {
      if (!this.page.mayRead) return from;
      const { records, next } = await this.#read(from, this.#query.topicFilter ? READ_RECORDS_MAX : this.#query.limit);
      const stop = this.#collect(records);
      if (stop !== undefined || next <= from) return stop;
      from = next;
    }
    return undefined;
  }

  /**
   * Storage reads only forward, so this reads windows that end at the position. A window shrinks if one read does not
   * cover it, and grows if it is sparse, which crosses the offset gap after a restore.
   */
  async backward(start: number, logStart: number): Promise<number | undefined> {
    let window = Math.min(this.#query.limit, READ_RECORDS_MAX);
    for (let to = start; to > logStart; ) {
      if (to < start && !this.page.mayRead) return to - 1;
      const from = Math.max(logStart, to - window);
      const page = await this.#read(from, to - from);
      if (page.next < to && to - from > 1) {
        window = Math.ceil((to - from) / 2);
        continue;
      }
      const records = page.records.filter(({ offset }) => offset < to);
      const stop = this.#collect(records.reverse());
      if (stop !== undefined) return stop;
      if (records.length <= READ_RECORDS_MAX / 2) window *= 2;
      to = from;
    }
    return undefined;
  }

  async #read(offset: number, count: number): Promise<RecordPage> {
    const page = await this.page.read({ shard: this.#shard, offset }, count);
    this.hasUnreadable ||= page.isLost === true;
    return page;
  }

  /** Returns the offset of the first record that does not fit in the page. */
  #collect(records: RecordPage['records']): number | undefined {
    const { topicFilter } = this.#query;
    for (const { offset, message } of records) {
      if (this.page.isFull) return offset;
      if (message === undefined) this.hasUnreadable = true;
      else if (!topicFilter || topicMatches(topicFilter, message.topicName)) this.page.add(message, { offset });
    }
    return undefined;
  }
}
