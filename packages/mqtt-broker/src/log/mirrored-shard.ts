// A compacted shard that a broker has in memory as well, as a mirror that its owner keeps: read at a start, and up to
// date from there.
//
// Invariants:
//   - The mirror gets the records of a key in the order of their offsets, and the last one counts.
//   - While this broker alone writes the shard, the mirror gets a record when it is kept: it shows what a start would
//     find. When other brokers write the shard as well (share()), it gets records when they are read.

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
import type { Backlog } from '../limits/backlog.js';
import { readRecords } from '../losses/read-records.js';
import { FollowedShard, type FollowedShardDeps } from './followed-shard.js';
import { ShardAppender, type ShardAppenderDeps } from './shard-appender.js';

const LOAD_PAGE = { maxRecords: 4096, maxBytes: 4 * 1024 * 1024 } as const;

export type KeyedAppend = AppendRecord & { readonly key: string };
export type KeyedRecord = StoredRecord & { readonly key: string };

/** The picture in memory. Its owner gives a `C` with each append, and gets it back with the outcome. */
export interface ShardMirror<C> {
  /** The record counts from here on, in the place of the one before it under its key. */
  onRecord(record: KeyedRecord): void;
  /** Called behind each page of records that was read. */
  onPage(): void;
  /** Called when an append of this broker is kept. The mirror may get its record later. */
  onKept(change: C, offset: Offset): void;
  onFailed(change: C, error: unknown): void;
  /** See ShardAppenderHandler. */
  onOverdue?(change: C): void;
}

export interface MirroredShardDeps extends FollowedShardDeps {
  readonly clock: Clock;
  /** See ShardAppenderDeps. */
  readonly newBacklog?: () => Backlog;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

export interface MirroredShardOptions extends Pick<ShardAppenderDeps<unknown>, 'successorOf'> {
  /** What a line of the log calls the records. */
  readonly recordsAre: string;
  /** A key that no record has: see ShardAppenderDeps.fence. */
  readonly unusedKey: string;
  /**
   * When the mirror gets records of this broker while others write the shard: when they are kept, or in their turn
   * among those of the others.
   */
  readonly ownRecords: 'when kept' | 'in turn';
}

interface Own<C> {
  readonly record: KeyedAppend;
  readonly change: C;
}

export class MirroredShard<C> {
  readonly id: ShardId;
  readonly #deps: MirroredShardDeps;
  readonly #place: ShardDescription;
  readonly #options: MirroredShardOptions;
  readonly #mirror: ShardMirror<C>;
  readonly #log: ShardAppender<Own<C>>;
  /** Reads the shard where other brokers write it as well. */
  #reader: FollowedShard | undefined;
  /** By key, the offset of a record of this broker that the mirror has and the reader has not come to. */
  readonly #ahead = new Map<string, number>();
  /** Callers that wait until the reader has come to an offset. */
  readonly #waiting = new Set<{ readonly end: number; readonly resolve: () => void }>();

  /** `place`: the shard as it is found at a start. The mirror is empty until load(). */
  constructor(
    deps: MirroredShardDeps,
    place: ShardDescription,
    { mirror, ...options }: MirroredShardOptions & { readonly mirror: ShardMirror<C> },
  ) {
    this.id = place.shard;
    this.#deps = deps;
    this.#place = place;
    this.#options = options;
    this.#mirror = mirror;
    const handler = {
      onStored: (own: Own<C>, _shard: number, offset: Offset) => this.#onStored(own, offset),
      onRepeated: () => {}, // no append here has a producer
      onReleased: () => {}, // and nothing is enqueued behind one
      onFailed: ({ change }: Own<C>, error: unknown) => mirror.onFailed(change, error),
      onOverdue: ({ change }: Own<C>) => mirror.onOverdue?.(change),
    };
    const fence = { key: options.unusedKey, payload: Buffer.alloc(0) };
    this.#log = new ShardAppender({ ...deps, handler, fence, successorOf: options.successorOf }, [
      { id: this.id, end: place.end },
    ]);
  }

  /** Reads the shard into the mirror. Errors: StorageError. */
  async load(): Promise<void> {
    const { logStart, end } = this.#place;
    for (let from = logStart; from < end; ) {
      const { records, next } = await readRecords(this.#deps, this.id, { from, ...LOAD_PAGE });
      this.#onRead(records);
      from = next;
      const { recordsAre } = this.#options;
      this.#deps.onProgress?.(`the ${recordsAre} are read, ${from - logStart} of ${end - logStart} so far`);
    }
  }

  /** From now on other brokers write the shard as well. They may have begun since this broker has found it. */
  share(): void {
    const place = { id: this.id, holds: this.#options.recordsAre, end: this.#place.end };
    this.#reader ??= new FollowedShard(this.#deps, place, (records) => this.#onRead(records));
  }

  /** Ends reading what other brokers write. */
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

  /** The offset behind the last record that this broker has appended, or has found at its start. */
  get end(): Offset {
    return this.#log.endOf(0);
  }

  get isBusy(): boolean {
    return this.#log.isBusy(0);
  }

  /** Records of this broker that wait to be kept. */
  get backlog(): Backlog {
    return this.#log.backlogOf(0);
  }

  /** Whether the next start has to find out what became of an append. */
  get hasGivenUp(): boolean {
    return this.#log.hasGivenUp;
  }

  append(record: KeyedAppend, change: C): void {
    this.#log.enqueue(0, record, { record, change });
  }

  /**
   * Appends records to a shared shard, but only if the mirror has all that anybody has appended. The mirror gets them
   * when they are read. Errors: StorageError.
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

  /** Resolves when all that this broker is appending is kept, or will not be. */
  settled(): Promise<void> {
    return this.#log.settled();
  }

  /** Resolves when the mirror has all that anybody has appended by now. Errors: StorageError. */
  async caughtUp(): Promise<void> {
    const { end } = await this.#deps.storage.describeShard(this.id);
    if (end <= this.mirroredTo) return;
    await new Promise<void>((resolve) => {
      this.#waiting.add({ end, resolve });
    });
  }

  /** Resolves when no append is under way. */
  quiet(): Promise<void> {
    return this.#log.quiet();
  }

  #onRead(records: readonly StoredRecord[]): void {
    for (const record of records) {
      if (!hasKey(record)) continue;
      const { key, offset } = record;
      const ahead = this.#ahead.get(key) ?? -1;
      if (ahead <= offset) this.#ahead.delete(key);
      if (ahead < offset) this.#mirror.onRecord(record);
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
    if (!this.isShared || (this.#options.ownRecords === 'when kept' && !isRead)) {
      if (this.isShared) this.#ahead.set(record.key, offset);
      this.#mirror.onRecord({ tags: [], ...record, offset, timestampMs: this.#deps.clock.wallTime() });
    }
    this.#mirror.onKept(change, offset);
  }
}

function hasKey(record: StoredRecord): record is KeyedRecord {
  return record.key !== undefined;
}
