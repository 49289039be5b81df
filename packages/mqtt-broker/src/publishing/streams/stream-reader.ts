// Reads streams by offset, for protocols whose clients track their own position. It checks no permissions:
// connection/client-reader.ts does. Unlike consume(), it reports what retention has deleted.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import {
  type Offset,
  type ShardId,
  type ShardStorage,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import type { Message } from '../../protocol/message.js';
import { expiryNow } from '../../protocol/outgoing-message.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';

export interface StreamInfo {
  readonly name: string;
  /** The name of its shard. A stream that moves to another storage gets a new one, with unrelated offsets. */
  readonly id: string;
  /** The number of its shard. */
  readonly shard: number;
  /** The last filter, followed by the others under which the stream may have stored messages. */
  readonly topicFilters: readonly string[];
  /** `former`: the stream was removed or renamed, and receives no more messages. */
  readonly state: 'active' | 'former';
  /** 0 means unlimited. For a former stream, both limits are 0 until bounds() has been called. */
  readonly retentionMs: number;
  readonly retentionBytes: number;
}

export interface StreamBounds {
  /** The oldest readable offset. */
  readonly start: number;
  /** The offset of the next message. */
  readonly end: number;
  /** Set for a stream in memory: the offset at which it continued after the last restart. */
  readonly restartOffset?: number;
}

/** Decodes its fields only on demand, so a reader can copy the topic and the payload from `bytes` instead. */
export class StreamRecord extends StoredMessage {
  readonly offset: number;
  /** The time that offsetAtTime() searches, in Unix milliseconds. It decreases only after a wrong clock is corrected. */
  readonly appendedAtMs: number;

  constructor({ payload, offset, timestampMs }: StoredRecord) {
    super(payload);
    this.offset = offset;
    this.appendedAtMs = timestampMs;
    if (this.payloadStart < 0) void this.payload; // throws if the properties are corrupt
  }
}

export interface StreamPage {
  /** Expired, corrupt and lost messages leave gaps between the offsets. */
  readonly records: readonly StreamRecord[];
  /** The offset for the next read. */
  readonly next: number;
  /** The stored size, including the omitted messages. */
  readonly bytes: number;
}

interface StreamReaderDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly streams: StreamShards;
  readonly ids: readonly ShardId[];
  readonly knownEndOf: (shard: number) => number;
  readonly erasures: () => number;
  readonly waitForGrowth: (shard: number, signal: AbortSignal) => Promise<void>;
  readonly onLost: (range: { readonly shard: ShardId; readonly from: number; readonly to: number }) => void;
}

const PAGE_RECORDS = 2048;
const PAGE_BYTES = 256 * 1024;

export class StreamReader {
  readonly #deps: StreamReaderDeps;
  /** The latest description of each shard. */
  readonly #described = new Map<number, Awaited<ReturnType<ShardStorage['describeShard']>>>();

  constructor(deps: StreamReaderDeps) {
    this.#deps = deps;
  }

  /** Grows when messages have been erased. A page is valid only while this is what it was before the page was read. */
  get erasures(): number {
    return this.#deps.erasures();
  }

  /** Lists the active streams, and the former ones until bounds() finds them empty. The names are unique. */
  streams(): StreamInfo[] {
    const { streams, ids } = this.#deps;
    const former = streams.former.toReversed();
    const found = new Map<string, StreamInfo>();
    const add = (stream: Omit<StreamInfo, 'id' | 'topicFilters'>, topicFilter: string): void => {
      const start = this.#described.get(stream.shard)?.logStart ?? 0;
      const earlier = former.filter(({ shard, end }) => shard === stream.shard && end > start);
      if (found.has(stream.name) || (stream.state === 'former' && earlier.length === 0)) return;
      // Other brokers may already append under the filter of a change in progress.
      const next = streams.next.filter(({ shard }) => shard === stream.shard);
      const topicFilters = [...new Set([topicFilter, ...[...next, ...earlier].map((one) => one.topicFilter)])];
      found.set(stream.name, { ...stream, id: at(ids, stream.shard), topicFilters });
    };
    for (const { name, shard, topicFilter, retentionMs, retentionBytes } of streams.active)
      add({ name, shard, state: 'active', retentionMs, retentionBytes }, topicFilter);
    for (const { label, shard, topicFilter } of former) {
      const { retentionMs = 0, retentionBytes = 0 } = this.#described.get(shard)?.config ?? {};
      add({ name: at(label.split('.'), 0), shard, state: 'former', retentionMs, retentionBytes }, topicFilter);
    }
    return [...found.values()];
  }

  /** Returns the end that this broker knows. In a cluster, bounds() may return a later one. */
  endOf({ shard }: StreamInfo): number {
    return Math.max(this.#deps.knownEndOf(shard), this.#described.get(shard)?.end ?? 0);
  }

  /** Asks the writer of the stream. Errors: StorageError. */
  async bounds({ shard }: StreamInfo): Promise<StreamBounds> {
    const description = await this.#deps.storage.describeShard(at(this.#deps.ids, shard));
    if (description.end >= (this.#described.get(shard)?.end ?? 0)) this.#described.set(shard, description);
    const { logStart: start, end, restartOffset } = description;
    return { start, end, ...(restartOffset !== undefined && { restartOffset }) };
  }

  /** Returns the first offset appended at or after the time, or the end if there is none. Errors: StorageError. */
  offsetAtTime({ shard }: StreamInfo, timeMs: number): Promise<number> {
    return this.#deps.storage.offsetAtTime(at(this.#deps.ids, shard), timeMs);
  }

  /** Resolves when the stream has grown or changed, or when the signal aborts. It may also resolve early. */
  waitForGrowth({ shard }: StreamInfo, signal: AbortSignal): Promise<void> {
    return this.#deps.waitForGrowth(shard, signal);
  }

  /** Reads about 256 KiB at most. Errors: StorageError, with OFFSET_OUT_OF_RANGE outside the bounds. */
  async read({ shard }: StreamInfo, from: number, maxRecords = PAGE_RECORDS): Promise<StreamPage> {
    const { storage, ids, onLost } = this.#deps;
    const id = at(ids, shard);
    try {
      // The storage validates the offset.
      const { records, next } = await storage.read(id, { from: from as Offset, maxRecords, maxBytes: PAGE_BYTES });
      return this.#decode(id, records, next);
    } catch (error) {
      if (!(error instanceof StorageError) || error.resumeOffset === undefined || error.resumeOffset <= from)
        throw error;
      onLost({ shard: id, from, to: error.resumeOffset });
      return { records: [], next: error.resumeOffset, bytes: 0 };
    }
  }

  /** Whether a message has expired since it was read. */
  isExpired(record: Pick<Message, 'publishedAtMs' | 'expiresAtMs'>): boolean {
    return record.expiresAtMs !== undefined && expiryNow(this.#deps.clock, record) >= record.expiresAtMs;
  }

  #decode(shard: ShardId, stored: readonly StoredRecord[], next: number): StreamPage {
    const records: StreamRecord[] = [];
    let bytes = 0;
    for (const one of stored) {
      bytes += one.payload.length;
      try {
        const record = new StreamRecord(one);
        if (!this.isExpired(record)) records.push(record);
      } catch (error) {
        const fields = { shard, offset: one.offset, error: errorMessage(error) };
        this.#deps.logger.error(fields, 'a stored message cannot be read; skipped');
        this.#deps.onLost({ shard, from: one.offset, to: one.offset + 1 });
      }
    }
    return { records, next, bytes };
  }
}
