// A compacted shard with an in-memory mirror, which is loaded at startup and then updated continuously.
//
// Invariants:
//   - The mirror receives the records of a key in offset order, and the last record wins.
//   - While this broker is the only writer, the mirror receives each record as soon as the record is stored. The mirror
//     thus matches what a restart would load. When peers also write the shard (share()), the mirror receives records as
//     they are read.

import type { Clock } from '@robustmq/stdx/clock';
import {
  type AppendRecord,
  type Offset,
  parseOffset,
  type ShardDescription,
  type ShardId,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import type { BackpressureGate } from '../../limits/backpressure-gate.js';
import { readRecords } from '../losses/read-skipping-lost-records.js';
import { scanProgress } from './offset-gaps.js';
import { ShardAppender, type ShardAppenderDeps } from './shard-appender.js';
import { ShardTailer, type ShardTailerDeps } from './shard-tailer.js';

const LOAD_PAGE = { maxRecords: 4096, maxBytes: 4 * 1024 * 1024 } as const;

export type KeyedAppend = AppendRecord & { readonly key: string };
export type KeyedRecord = StoredRecord & { readonly key: string };

/** The in-memory state. The owner passes a `C` with each append, and gets it back with the outcome. */
export interface ShardMirror<C> {
  /** Applies a record, replacing the previous record with the same key. */
  onRecord(record: KeyedRecord): void;
  /** Called after each page of records has been read. */
  onPage(): void;
  /** Called when a local append is stored. The mirror may receive the record later. */
  onStored(change: C, offset: Offset): void;
  onFailed(change: C, error: unknown): void;
  /** See ShardAppenderHandler. */
  onOverdue?(change: C): void;
  onUnresolvable?(change: C, error: unknown): void;
}

export interface CompactedShardCacheDeps extends ShardTailerDeps {
  readonly clock: Clock;
  /** See ShardAppenderDeps. */
  readonly newBacklog?: (() => BackpressureGate) | undefined;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

export interface MirroredShardOptions extends Pick<ShardAppenderDeps<unknown>, 'successorOf'> {
  /** The name of the records in log messages. */
  readonly recordsAre: string;
  /** A key that no record uses. See ShardAppenderDeps.fence. */
  readonly unusedKey: string;
  /**
   * If peers also write the shard, this sets when the mirror receives this broker's own records. `whenStored`: as soon
   * as they are stored. `inOffsetOrder`: in offset order, together with the records of peers.
   */
  readonly ownRecords: 'whenStored' | 'inOffsetOrder';
}

interface Own<C> {
  readonly record: KeyedAppend;
  readonly change: C;
}

export class CompactedShardCache<C> {
  readonly id: ShardId;
  readonly #deps: CompactedShardCacheDeps;
  readonly #location: ShardDescription;
  readonly #options: MirroredShardOptions;
  readonly #mirror: ShardMirror<C>;
  readonly #log: ShardAppender<Own<C>>;
  /** Tails the shard if peers also write it. */
  #reader: ShardTailer | undefined;
  /** By key, the offset of a local record that the mirror has applied but the reader has not reached yet. */
  readonly #appliedEarly = new Map<string, number>();
  /** Callers waiting for the reader to reach an offset. */
  readonly #waiting = new Set<{ readonly end: number; readonly resolve: () => void }>();

  /** `location` describes the shard at startup. The mirror is empty until load(). */
  constructor(
    deps: CompactedShardCacheDeps,
    location: ShardDescription,
    { mirror, ...options }: MirroredShardOptions & { readonly mirror: ShardMirror<C> },
  ) {
    this.id = location.shard;
    this.#deps = deps;
    this.#location = location;
    this.#options = options;
    this.#mirror = mirror;
    const handler = {
      onStored: (own: Own<C>, _shard: number, offset: Offset) => this.#onStored(own, offset),
      onRepeated: () => {}, // no idempotent appends here
      onReleased: () => {}, // no record-less publications here
      onFailed: ({ change }: Own<C>, error: unknown) => mirror.onFailed(change, error),
      onOverdue: ({ change }: Own<C>) => mirror.onOverdue?.(change),
      onUnresolvable: ({ change }: Own<C>, error: unknown) => mirror.onUnresolvable?.(change, error),
    };
    const fence = { key: options.unusedKey, payload: Buffer.alloc(0) };
    const { storage, clock, newBacklog } = deps;
    this.#log = new ShardAppender({ storage, clock, newBacklog, handler, fence, successorOf: options.successorOf }, [
      { id: this.id, end: location.end },
    ]);
  }

  /** Reads the shard into the mirror. Errors: StorageError, or the reason of `signal`. */
  async load(signal?: AbortSignal): Promise<void> {
    const { logStart, end } = this.#location;
    const progress = scanProgress(logStart, end);
    for (let from = logStart; from < end; ) {
      signal?.throwIfAborted();
      const { records, next } = await readRecords(this.#deps, this.id, { from, ...LOAD_PAGE });
      this.#onRead(records);
      from = next;
      const { recordsAre } = this.#options;
      this.#deps.onProgress?.(`reading the ${recordsAre}, ${progress(records.length, from)} so far`);
    }
  }

  /** Starts tailing the writes of peers, including those made since this broker opened the shard. */
  share(): void {
    const location = { id: this.id, holds: this.#options.recordsAre, end: this.#location.end };
    const { storage, clock, logger, losses } = this.#deps;
    this.#reader ??= new ShardTailer({ storage, clock, logger, losses }, location, (records) => this.#onRead(records));
  }

  /** Stops tailing the writes of peers. */
  unshare(): void {
    this.#reader?.stop();
  }

  get isShared(): boolean {
    return this.#reader !== undefined;
  }

  /** The mirror has all records below this offset. */
  get mirroredTo(): number {
    return this.#reader?.next ?? this.end;
  }

  /** The offset after the last local append, initially the log end at startup. */
  get end(): Offset {
    return this.#log.endOf(0);
  }

  get isBusy(): boolean {
    return this.#log.isBusy(0);
  }

  /** Local records that are waiting to be stored. */
  get backlog(): BackpressureGate {
    return this.#log.backlogOf(0);
  }

  /** Whether the outcome of an append is left for the next startup to determine. */
  get hasAbandonedAppend(): boolean {
    return this.#log.hasAbandonedAppend;
  }

  append(record: KeyedAppend, change: C): void {
    this.#log.enqueue(0, record, { record, change });
  }

  /**
   * Appends to a shared shard only if the mirror is at the log end (compare-and-append). The mirror receives the
   * records when they are read. Errors: StorageError.
   */
  async appendNext(records: readonly AppendRecord[]): Promise<'stored' | 'overtaken'> {
    try {
      await this.#deps.storage.append(this.id, records, { ifEnd: parseOffset(this.mirroredTo) });
      return 'stored';
    } catch (error) {
      if (error instanceof StorageError && error.code === 'END_MOVED') return 'overtaken';
      throw error;
    }
  }

  /** Resolves when all current local appends have been stored or have failed. */
  settled(): Promise<void> {
    return this.#log.settled();
  }

  /** Resolves when the mirror has reached the current log end. Errors: StorageError. */
  async caughtUp(): Promise<void> {
    await this.reached((await this.#deps.storage.describeShard(this.id)).end);
  }

  /** Resolves when the mirror has all records below this offset. */
  async reached(end: number): Promise<void> {
    if (end <= this.mirroredTo) return;
    await new Promise<void>((resolve) => {
      this.#waiting.add({ end, resolve });
    });
  }

  /** For shutdown: stops retrying appends, and resolves when none is in flight. */
  stopRetriesAndDrain(): Promise<void> {
    return this.#log.stopRetriesAndDrain();
  }

  #onRead(records: readonly StoredRecord[]): void {
    for (const record of records) {
      if (!hasKey(record)) continue;
      const { key, offset } = record;
      const appliedEarly = this.#appliedEarly.get(key) ?? -1;
      if (appliedEarly <= offset) this.#appliedEarly.delete(key);
      if (appliedEarly < offset) this.#mirror.onRecord(record);
    }
    for (const waiter of this.#waiting) {
      if (waiter.end > this.mirroredTo) continue;
      this.#waiting.delete(waiter);
      waiter.resolve();
    }
    this.#mirror.onPage();
  }

  #onStored({ record, change }: Own<C>, offset: Offset): void {
    const isRead = this.isShared && offset < this.mirroredTo;
    if (!this.isShared || (this.#options.ownRecords === 'whenStored' && !isRead)) {
      if (this.isShared) this.#appliedEarly.set(record.key, offset);
      this.#mirror.onRecord({ tags: [], ...record, offset, timestampMs: this.#deps.clock.wallTime() });
    }
    this.#mirror.onStored(change, offset);
  }
}

function hasKey(record: StoredRecord): record is KeyedRecord {
  return record.key !== undefined;
}
