// Shares storage reads between fetches. Each member of a group scans the whole stream for its own partitions, so
// without the cache, storage would be read once per member.

import type { StreamPage, StreamReader } from '@robustmq/mqtt-broker';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { topicHash } from '../api/cluster-view.js';
import type { KafkaStats } from '../api/metrics.js';
import type { Topic } from './topic-directory.js';

export interface Page extends StreamPage {
  readonly stream: string;
  readonly from: number;
  /** The topic hash of each record, once a fetch has needed it. */
  hashes?: Uint32Array;
}

export function hashesOf(page: Page): Uint32Array {
  page.hashes ??= new Uint32Array(
    page.records.map(({ bytes, topicStart, topicEnd }) => topicHash(bytes, topicStart, topicEnd)),
  );
  return page.hashes;
}

/** Twice the scan limit of a Fetch, so that members can be a whole Fetch apart. */
const BYTES_MAX = 16 * MiB;
const PAGES_MAX = 128;
/** The cache is emptied after this long without a read. */
const IDLE_MS = 5000;
/** Per stream, so that a hanging storage blocks no other. Node has four I/O threads, which appends need too. */
const READS_MAX = 2;

export class PageCache {
  readonly #streams: StreamReader;
  readonly #clock: Clock;
  readonly #stats: KafkaStats;
  /** Newest first. */
  #pages: Page[] = [];
  readonly #reads = new Map<string, Promise<Page>>();
  /** By stream. Each connection waits for at most one read. */
  readonly #queues = new Map<string, { reading: number; readonly waiting: (() => void)[] }>();
  #idle: Timer | undefined;

  constructor({ streams, clock, stats }: { streams: StreamReader; clock: Clock; stats: KafkaStats }) {
    this.#streams = streams;
    this.#clock = clock;
    this.#stats = stats;
  }

  /** Returns a page that may start before `from`. Errors: StorageError. */
  async read(topic: Topic, from: number, partitions: number): Promise<Page> {
    const name = `${topic.id} ${from}`;
    const found = this.#cached(topic, from) ?? this.#reads.get(name);
    if (found !== undefined) return await found;
    const read = this.#readInTurn(topic, from, partitions).finally(() => this.#reads.delete(name));
    this.#reads.set(name, read);
    return await read;
  }

  clear(): void {
    this.#idle?.cancel();
    this.#pages = [];
  }

  #cached({ id }: Topic, offset: number): Page | undefined {
    return this.#pages.find(({ stream, from, next }) => stream === id && from <= offset && offset < next);
  }

  async #readInTurn(topic: Topic, from: number, partitions: number): Promise<Page> {
    const queue = this.#queues.get(topic.id) ?? { reading: 0, waiting: [] };
    this.#queues.set(topic.id, queue);
    if (queue.reading < READS_MAX) queue.reading++;
    else await new Promise<void>((resolve) => queue.waiting.push(resolve));
    try {
      return this.#cached(topic, from) ?? this.#keep(await this.#load(topic, from), partitions);
    } finally {
      const next = queue.waiting.shift();
      if (next === undefined) queue.reading--;
      else next();
    }
  }

  async #load(topic: Topic, from: number): Promise<Page> {
    const { records, next, bytes } = await this.#streams.read(topic, from);
    this.#stats.readBytes += bytes;
    return { stream: topic.id, from, records, next, bytes };
  }

  #keep(page: Page, partitions: number): Page {
    // With one partition, the previous page is rarely needed. Dropped early, it stays out of the old generation.
    const isPassed = ({ stream, next }: Page): boolean =>
      partitions === 1 && stream === page.stream && next === page.from;
    let bytes = 0;
    this.#pages = [page, ...this.#pages.filter((one) => !isPassed(one))].filter((one, index) => {
      bytes += one.bytes;
      return index < PAGES_MAX && bytes <= BYTES_MAX;
    });
    this.#idle?.cancel();
    this.#idle = this.#clock.setTimer(IDLE_MS, () => this.clear());
    return page;
  }
}
