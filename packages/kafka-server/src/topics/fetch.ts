// Serves Fetch. The partitions of a topic share the offsets of its stream, so one scan fills all that a client asks
// for. An offset is skipped if its message has expired, is withheld from the client, or belongs to another partition.
//
//   - A scan stops as soon as one of its partitions is full. The others then continue from the same offset next time.
//   - No batch is empty: that makes some clients crash or spin. Skipped offsets at the end get an abort marker instead.
//   - Clients of version 4 may deliver a marker as data, so they get a compacted batch. Some of them then advance by
//     only one offset, so the connection remembers how far it has scanned.

import { setMaxListeners } from 'node:events';
import { ErrorCode, Fetch, type RequestOf, type ResponseInput } from '@robustmq/kafka-wire';
import type { MessageFilter, StreamReader } from '@robustmq/mqtt-broker';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import type { ClusterView } from '../api/cluster-view.js';
import type { ApiHandler, Client, RequestContext } from '../api/handler.js';
import type { Limits } from '../api/limits.js';
import type { KafkaStats } from '../api/metrics.js';
import { hashesOf, type Page, type PageCache } from './page-cache.js';
import { PartitionCursor } from './partition-cursor.js';
import type { ResponseBudget } from './response-budget.js';
import { distinct, openTopic, type Topic, type TopicDirectory } from './topic-directory.js';

interface FetchDeps {
  readonly topics: TopicDirectory;
  readonly streams: StreamReader;
  readonly pages: PageCache;
  readonly budget: ResponseBudget;
  readonly cluster: ClusterView;
  readonly limits: Limits;
  readonly stats: KafkaStats;
  readonly clock: Clock;
}

/** What a connection keeps between its fetches. */
interface FetchHistory {
  count: number;
  /** By stream id and partition: the offsets from `from` up to `to` have nothing for the client. */
  readonly skipped: Map<string, { readonly from: number; readonly to: number }>;
}

interface RequestedTopic {
  readonly name: string;
  readonly topicId: string;
  readonly topic: Topic | undefined;
  readonly partitions: number;
  readonly cursors: readonly PartitionCursor[];
  start: number;
  /** The end of the stream when it was last scanned. */
  end: number;
}

type KnownTopic = RequestedTopic & { readonly topic: Topic };

const MARKERS_SINCE_VERSION = 5;
const TOPIC_IDS_SINCE_VERSION = 13;
/** A consumer that has caught up would send one Fetch per append, so it waits this long for further ones. */
const LINGER_MS = 5;
const LINGER_BELOW_BYTES = 16 * 1024;

export function fetchHandler(deps: FetchDeps): ApiHandler<typeof Fetch> {
  const histories = new WeakMap<Client, FetchHistory>();
  return {
    api: Fetch,
    handle(request, context) {
      // Session id 0 in every response tells clients to send full requests (KIP-227).
      if (request.sessionId !== 0 && request.sessionEpoch > 0)
        return { errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND, responses: [] };
      const history = histories.get(context.client) ?? { count: 0, skipped: new Map() };
      histories.set(context.client, history);
      return new PendingFetch(request, { context, history }, deps).run();
    },
  };
}

class PendingFetch {
  readonly #request: RequestOf<typeof Fetch>;
  readonly #context: RequestContext;
  readonly #history: FetchHistory;
  readonly #deps: FetchDeps;
  readonly #requested: readonly RequestedTopic[];
  readonly #known: readonly KnownTopic[];
  #bytes = 0;
  #scannedBytes = 0;
  /** Whether the response must be sent now, because it has an error or has reached a limit. */
  #isComplete = false;

  constructor(
    request: RequestOf<typeof Fetch>,
    { context, history }: { context: RequestContext; history: FetchHistory },
    deps: FetchDeps,
  ) {
    this.#request = request;
    this.#context = context;
    this.#history = history;
    this.#deps = deps;
    this.#requested = this.#resolve();
    this.#known = this.#requested.filter((one): one is KnownTopic => one.topic !== undefined);
  }

  #resolve(): RequestedTopic[] {
    const { topics, cluster, limits } = this.#deps;
    const byKey = topics.byKey();
    const hasIds = this.#context.version >= TOPIC_IDS_SINCE_VERSION;
    // A client may list a topic several times, with other partitions.
    const grouped = new Map<string, RequestOf<typeof Fetch>['topics'][number][]>();
    for (const entry of this.#request.topics) {
      const key = hasIds ? ` ${entry.topicId}` : entry.topic;
      if (grouped.get(key)?.push(entry) === undefined) grouped.set(key, [entry]);
    }
    return Array.from(grouped, ([key, entries]) => {
      const topic = byKey.get(key);
      const partitions = topic === undefined ? 0 : cluster.partitionsOf(topic.name);
      const wanted = distinct(
        entries.flatMap((entry) => entry.partitions),
        ({ partition }) => partition,
      );
      const cursors = wanted.map(({ partition, fetchOffset, partitionMaxBytes }) => {
        const cursor = new PartitionCursor({
          partition,
          fetchOffset,
          bytesMax: Math.min(partitionMaxBytes, limits.partitionBytesMax),
        });
        const skipped = this.#history.skipped.get(`${topic?.id} ${partition}`);
        if (skipped !== undefined && skipped.from <= fetchOffset && fetchOffset < skipped.to)
          cursor.position = skipped.to;
        if (topic === undefined && hasIds) this.#fail([cursor], ErrorCode.UNKNOWN_TOPIC_ID);
        else if (partition < 0 || partition >= partitions) this.#fail([cursor], ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
        return cursor;
      });
      const { topic: name, topicId } = at(entries, 0);
      return { name, topicId, topic, partitions, cursors, start: -1, end: -1 };
    });
  }

  async run(): Promise<ResponseInput<typeof Fetch>> {
    const { clock, budget, limits } = this.#deps;
    const { minBytes, maxWaitMs } = this.#request;
    const { signal } = this.#context.client;
    const deadlineMs = clock.now() + Math.min(maxWaitMs, limits.fetchWaitMsMax);
    const mayWait = (): boolean => !this.#isComplete && !signal.aborted && clock.now() < deadlineMs;
    this.#context.afterResponse(() => budget.release(this.#bytes));
    this.#history.count++;
    await this.#scanAll();
    if (mayWait() && this.#bytes >= minBytes && this.#bytes < LINGER_BELOW_BYTES) {
      await pause(clock, LINGER_MS, signal);
      await this.#scanAll();
    }
    while (mayWait() && this.#bytes < minBytes) {
      await this.#waitForChange(deadlineMs - clock.now());
      if (mayWait()) await pause(clock, LINGER_MS, signal);
      await this.#scanAll();
    }
    return { responses: this.#requested.map((requested) => this.#responseOf(requested)) };
  }

  async #waitForChange(timeoutMs: number): Promise<void> {
    const { streams, budget, clock } = this.#deps;
    const { isExhausted } = budget;
    if (!isExhausted && this.#known.some(({ topic, end }) => streams.endOf(topic) > end)) return;
    const over = new AbortController();
    const { signal } = over;
    setMaxListeners(0, signal); // one for each topic
    const changes = isExhausted
      ? [budget.waitForRoom(signal)]
      : this.#known.map(({ topic }) => streams.waitForGrowth(topic, signal));
    const { signal: closed } = this.#context.client;
    const end = (): void => over.abort(OVER);
    closed.addEventListener('abort', end);
    await Promise.race([pause(clock, timeoutMs, signal), ...changes]);
    closed.removeEventListener('abort', end);
    end();
  }

  /** Starts with another topic and partition each time, so that a long backlog does not starve the others. */
  async #scanAll(): Promise<void> {
    const { count } = this.#history;
    for (const requested of rotated(this.#known, count)) {
      const filter = await this.#open(requested);
      if (filter === undefined) continue;
      for (const cursor of rotated(requested.cursors, Math.floor(count / this.#known.length)))
        await this.#scan(requested, cursor, filter);
    }
  }

  /** Checks the permission and the offsets. It is repeated after a wait, during which both can change. */
  async #open(requested: KnownTopic): Promise<MessageFilter | undefined> {
    const { topics, streams } = this.#deps;
    const { topic, cursors } = requested;
    const filter = await openTopic(this.#context.client.reader, topic);
    if (typeof filter === 'number') return this.#fail(cursors, filter);
    try {
      let { start } = await topics.recentBounds(topic);
      // This broker may lag behind the writer, and a client that is told "out of range" resets its position.
      if (cursors.some(({ position }) => position > streams.endOf(topic))) ({ start } = await topics.bounds(topic));
      requested.start = start;
      requested.end = streams.endOf(topic);
    } catch (error) {
      return this.#fail(cursors, topics.failed(topic, error));
    }
    this.#fail(
      cursors.filter(({ position }) => position < requested.start || position > requested.end),
      ErrorCode.OFFSET_OUT_OF_RANGE,
    );
    return filter;
  }

  /** Scans from the position of one cursor. Every other cursor joins when the scan reaches its position. */
  async #scan(requested: KnownTopic, leader: PartitionCursor, filter: MessageFilter): Promise<void> {
    const { topics, budget, limits, stats, clock } = this.#deps;
    const { signal } = this.#context.client;
    while (
      leader.errorCode === 0 &&
      !leader.isFull &&
      leader.position < requested.end &&
      this.#hasRoom() &&
      !signal.aborted
    ) {
      const from = leader.position;
      const page = await this.#read(requested, leader);
      if (page === undefined || page.next <= from || !this.#hasRoom()) return;
      // The client was authorized for the old filters, which may not cover this page. Its next Fetch uses the new ones.
      if (!topics.hasSameFilters(requested.topic)) {
        this.#isComplete = true;
        return;
      }
      const before = this.#bytes;
      const cursors = requested.cursors.filter(
        ({ errorCode, isFull, position }) =>
          errorCode === 0 && !isFull && position >= page.from && position < page.next,
      );
      // Pages are mostly alike, so the first one predicts the size of the backlog.
      const expected = ((page.bytes / (page.next - page.from)) * (requested.end - from)) / requested.partitions;
      for (const cursor of cursors) cursor.expect(Math.min(expected, limits.fetchBytesMax / requested.cursors.length));
      let next: number;
      try {
        next = this.#collect(page, { cursors, partitions: requested.partitions, filter });
      } finally {
        budget.take(this.#bytes - before); // also if a plug-in has thrown
      }
      for (const cursor of cursors) cursor.position = Math.max(cursor.position, next);
      requested.end = Math.max(requested.end, next);
      this.#scannedBytes += page.bytes;
      stats.scannedBytes += page.bytes;
      if (next < page.next) {
        for (const cursor of cursors) cursor.isFull = true;
        this.#isComplete = true;
      } else if (next < requested.end) await nextTurn(clock);
    }
  }

  #hasRoom(): boolean {
    const { budget, limits } = this.#deps;
    const isOver =
      this.#scannedBytes >= limits.scanBytesMax ||
      (this.#bytes > 0 && (budget.isExhausted || this.#bytes >= this.#bytesMax));
    this.#isComplete ||= isOver;
    return !isOver && !budget.isExhausted;
  }

  get #bytesMax(): number {
    return Math.min(this.#request.maxBytes, this.#deps.limits.fetchBytesMax);
  }

  async #read({ topic, partitions, cursors }: KnownTopic, cursor: PartitionCursor): Promise<Page | undefined> {
    const { pages, topics } = this.#deps;
    try {
      return await pages.read(topic, cursor.position, partitions);
    } catch (error) {
      const bounds = await topics.bounds(topic).catch(() => undefined); // retention may have just deleted the offset
      const isDeleted = bounds !== undefined && cursor.position < bounds.start;
      const failed = isDeleted ? [cursor] : cursors;
      // The collected records are still sent, or an unreadable page would also block the records before it.
      for (const one of failed) one.isFull = true;
      this.#isComplete = true;
      return this.#fail(
        failed.filter(({ records }) => records === 0),
        isDeleted ? ErrorCode.OFFSET_OUT_OF_RANGE : topics.failed(topic, error),
      );
    }
  }

  /** Adds the records of a page to their cursors, and returns the first offset that was not handled. */
  #collect(
    page: Page,
    { cursors, partitions, filter }: { cursors: readonly PartitionCursor[]; partitions: number; filter: MessageFilter },
  ): number {
    const { streams } = this.#deps;
    const { records, next } = page;
    const { passesAll } = filter;
    const hashes = partitions === 1 ? undefined : hashesOf(page);
    const bytesMax = this.#bytesMax;
    const byPartition = new Array<PartitionCursor | undefined>(partitions).fill(undefined);
    for (const cursor of cursors) byPartition[cursor.partition] = cursor;
    for (let index = 0; index < records.length; index++) {
      const cursor = byPartition[(hashes?.[index] ?? 0) % partitions];
      if (cursor === undefined) continue;
      const stored = at(records, index);
      if (stored.offset < cursor.position || streams.isExpired(stored)) continue;
      const message = passesAll ? stored : filter(stored);
      if (message === undefined) continue;
      const { bytes } = cursor;
      // The first record is exempt from the limits, so that the client can make progress (KIP-74).
      const limit =
        this.#bytes === 0 ? Number.POSITIVE_INFINITY : Math.min(cursor.bytesMax, bytes + bytesMax - this.#bytes);
      if (!cursor.add(stored, message, limit)) return stored.offset;
      this.#bytes += cursor.bytes - bytes;
    }
    return next;
  }

  #fail(cursors: readonly PartitionCursor[], errorCode: number): undefined {
    for (const cursor of cursors) {
      cursor.errorCode ||= errorCode;
      this.#isComplete = true;
    }
  }

  #responseOf({
    name,
    topicId,
    topic,
    cursors,
    start,
    end,
  }: RequestedTopic): ResponseInput<typeof Fetch>['responses'][number] {
    const { stats, clock } = this.#deps;
    const partitions = cursors.map((cursor) => {
      const { partition: partitionIndex, errorCode, collectedTo, position } = cursor;
      const hasMarkers = this.#context.version >= MARKERS_SINCE_VERSION;
      cursor.markSkipped(hasMarkers ? 'marker' : 'compacted batch', clock.wallTime());
      if (!hasMarkers && errorCode === 0)
        this.#history.skipped.set(`${topic?.id} ${partitionIndex}`, { from: collectedTo, to: position });
      const records = cursor.finish();
      stats.fetchedRecords += errorCode === 0 ? cursor.records : 0;
      stats.fetchedBytes += records.length;
      return { partitionIndex, errorCode, highWatermark: end, lastStableOffset: end, logStartOffset: start, records };
    });
    return { topic: name, topicId, partitions };
  }
}

/** An explicit abort reason saves the creation of an exception. */
const OVER = 'the wait is over';

function rotated<Item>(items: readonly Item[], by: number): Item[] {
  const first = by % items.length;
  return [...items.slice(first), ...items.slice(0, first)];
}
