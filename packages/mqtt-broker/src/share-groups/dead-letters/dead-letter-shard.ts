// The dead letters of declared queues: the compacted shard `mqtt/<tenant>/dead-letters`, and its index in memory.
//
//   letter/<queue>/<job id>    the dead letter (protocol/dead-letter-format.ts) as a stored message
//                              (storage/log/stored-message.ts), whose publish time is that of the failure
//   retry/<queue>/<job id>     one byte, 1: a retry of the preceding dead letter with this id is requested
//
// The first dead letter creates the shard. Any broker may append, and the order of the log decides between concurrent
// changes. The index therefore changes only by reading the log, also for this broker's own appends.
//
// A write is repeated if its outcome is unknown. An operator may have dismissed its dead letter by then, so a repetition
// first reads the log, and appends nothing if that has the earlier attempt.

import { at } from '@robustmq/stdx/at';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import {
  type AppendRecord,
  parseOffset,
  type ShardId,
  type ShardStorage,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import type { Message } from '../../protocol/message.js';
import type { KeyedRecord } from '../../storage/log/compacted-shard-cache.js';
import { readIndexedRecords } from '../../storage/log/read-indexed-records.js';
import { encodeStoredMessage, StoredMessage } from '../../storage/log/stored-message.js';
import type { DataLossReporter } from '../../storage/losses/data-loss-reporter.js';
import { readRecords } from '../../storage/losses/read-skipping-lost-records.js';
import { type FailedMessage, parseDeadLetter } from './group-dead-letter.js';

interface DeadLetterShardDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly losses: Pick<DataLossReporter, 'messagesLost'>;
  readonly tenant: string;
  /** The memory for the index. Further dead letters wait in their stream. */
  readonly indexBytesMax: number;
}

export interface LetterEntry {
  readonly id: string;
  /** Distinguishes the dead letters of a job that has failed again. */
  readonly offset: number;
  readonly bytes: number;
  readonly failedAtMs: number;
  /** The job's topic, and the queue's filter at the time of the failure. */
  readonly topicName: string;
  readonly filter: string;
  readonly publisherId: string;
  readonly publishedAtMs: number;
}

export interface QueueLetters {
  /** By job id, oldest first. */
  readonly all: Map<string, LetterEntry>;
  /** Those whose retry is requested, in the order of the requests. */
  readonly requested: Map<string, LetterEntry>;
  bytes: number;
}

interface NewLetter {
  readonly id: string;
  readonly letter: Message;
  readonly isRequested?: boolean;
  /** Identical for the attempts of one write, and different for a later failure of the job. */
  readonly write: object | string;
}

/** A write that may be repeated. */
interface OpenWrite extends Pick<NewLetter, 'write'> {
  /** Its attempts are at or above this offset. */
  readonly from: number;
  isStored: boolean;
}

/** Beyond this, the oldest is forgotten. Its group has probably ended before it could be repeated. */
const OPEN_WRITES_MAX = 65_536;
/** Each queue may have this many however full the index is, so that other queues cannot shut it out. */
const RESERVED_LETTERS = 1000;
/** The estimated memory of an entry, without its topic and publisher. */
const ENTRY_BYTES = 320;
const LOAD_PAGE = { maxRecords: 1024, maxBytes: MiB } as const;
/** An index that is older may have missed a tombstone, which storage keeps for a day. */
const INDEX_AGE_MS_MAX = 3_600_000;
const TOMBSTONE = Buffer.alloc(0);
const REQUESTED = Buffer.of(1);

const letterKey = (queue: string, id: string): string => `letter/${queue}/${id}`;

const memoryOf = (entry: LetterEntry | undefined): number =>
  entry ? ENTRY_BYTES + entry.topicName.length + entry.publisherId.length : 0;

/** The asynchronous methods reject with StorageError. */
export class DeadLetterShard {
  readonly #deps: DeadLetterShardDeps;
  readonly id: ShardId;
  readonly #queues = new Map<string, QueueLetters>();
  /** By the key of the dead letter. */
  readonly #openWrites = new Map<string, OpenWrite>();
  readonly #reads = new SerialQueue();
  #nextRead: Promise<void> | undefined;
  #created: Promise<unknown> | undefined;
  #indexedTo = 0;
  #indexedAtMs: number | undefined;
  #appendedTo = 0;
  #indexBytes = 0;
  /** Lets consecutive entries share one string. */
  #lastFilter = '';
  #isClosed = false;

  constructor(deps: DeadLetterShardDeps) {
    this.#deps = deps;
    this.id = `mqtt/${deps.tenant}/dead-letters` as ShardId; // the tenant is a valid name
  }

  /** The queues that had dead letters at the last catchUp(), by name. */
  get queues(): ReadonlyMap<string, QueueLetters> {
    return this.#queues;
  }

  hasCapacity(queue: string): boolean {
    return this.#indexBytes < this.#deps.indexBytesMax || (this.#queues.get(queue)?.all.size ?? 0) < RESERVED_LETTERS;
  }

  /** The dead letters in the index are below this offset, and all later ones are not. */
  get indexedTo(): number {
    return this.#indexedTo;
  }

  /** Whether the index lacks appends of this broker. */
  get isBehind(): boolean {
    return this.#indexedTo < this.#appendedTo;
  }

  /** Resolves when the index reflects every change that was stored before the call. */
  catchUp(): Promise<void> {
    this.#nextRead ??= this.#reads.run(() => {
      this.#nextRead = undefined;
      return this.#readToEnd();
    });
    return this.#nextRead;
  }

  /** Replaces any earlier dead letters of these jobs, and their retry requests. It may be repeated until endWrites(). */
  async add(queue: string, letters: readonly NewLetter[], priority?: 'reclaim'): Promise<void> {
    this.#created ??= this.#deps.storage.createShard(this.id, { cleanup: 'compact' }).catch((error: unknown) => {
      this.#created = undefined;
      throw error;
    });
    await this.#created;
    if (letters.some(({ id, write }) => this.#openWrites.get(letterKey(queue, id))?.write === write))
      await this.catchUp();
    const missing = letters.filter((letter) => !this.#openWrite(queue, letter).isStored);
    await this.#append(
      missing.flatMap(({ id, letter, isRequested }) => [
        { key: letterKey(queue, id), payload: encodeStoredMessage(letter) },
        ...(isRequested ? [{ key: `retry/${queue}/${id}`, payload: REQUESTED }] : []),
      ]),
      priority,
    );
  }

  #openWrite(queue: string, { id, write }: NewLetter): OpenWrite {
    const key = letterKey(queue, id);
    const known = this.#openWrites.get(key);
    if (known?.write === write) return known;
    const open = { write, from: Math.max(this.#indexedTo, this.#appendedTo), isStored: false };
    this.#openWrites.set(key, open);
    const [oldest = key] = this.#openWrites.size > OPEN_WRITES_MAX ? this.#openWrites.keys() : [];
    if (oldest !== key) this.#openWrites.delete(oldest);
    return open;
  }

  /** Call when add() will not be repeated for these dead letters. */
  endWrites(queue: string, letters: readonly Pick<NewLetter, 'id'>[]): void {
    for (const { id } of letters) this.#openWrites.delete(letterKey(queue, id));
  }

  requestRetry(queue: string, entries: readonly LetterEntry[]): Promise<void> {
    const requests = entries.map(({ id }) => ({ key: `retry/${queue}/${id}`, payload: REQUESTED }));
    return this.#append(requests, 'reclaim'); // a job that succeeds deletes its dead letter
  }

  remove(queue: string, entries: readonly LetterEntry[]): Promise<void> {
    return this.#delete(entries.flatMap(({ id }) => [`retry/${queue}/${id}`, letterKey(queue, id)]));
  }

  #delete(keys: readonly string[]): Promise<void> {
    const tombstones = keys.map((key) => ({ key, payload: TOMBSTONE }));
    return this.#append(tombstones, 'reclaim');
  }

  /** Returns the records that are dead letters of a queue, whether or not their retry is requested. */
  async currentOf(records: readonly KeyedRecord[]): Promise<KeyedRecord[]> {
    await this.catchUp();
    return records.filter(({ key, offset }) => {
      const [, queue = '', id = ''] = key.split('/');
      return this.#queues.get(queue)?.all.get(id)?.offset === offset;
    });
  }

  removeRecords(records: readonly KeyedRecord[]): Promise<void> {
    const keys = records.flatMap(({ key }) => [key.replace(/^letter/, 'retry'), key]);
    return this.#delete(keys);
  }

  /** Omits the entries that storage has lost, or has removed since they were indexed. */
  async read(entries: readonly LetterEntry[]): Promise<Map<LetterEntry, FailedMessage>> {
    const found = new Map<LetterEntry, FailedMessage>();
    for (const [i, result] of (await readIndexedRecords(this.#deps, this.id, entries)).entries()) {
      if (result.status === 'rejected') throw result.reason;
      const failed = typeof result.value === 'string' ? undefined : parseDeadLetter(new StoredMessage(result.value));
      if (failed !== undefined) found.set(at(entries, i), failed);
    }
    return found;
  }

  /** Ends a long catchUp(). */
  close(): void {
    this.#isClosed = true;
  }

  async #append(records: readonly AppendRecord[], priority?: 'reclaim'): Promise<void> {
    if (records.length === 0) return;
    const { lastOffset } = await this.#deps.storage.append(this.id, records, { priority });
    this.#appendedTo = Math.max(this.#appendedTo, lastOffset + 1);
  }

  async #readToEnd(): Promise<void> {
    const { storage, clock } = this.#deps;
    const described = await storage.describeShard(this.id).catch((error: unknown) => {
      if (!(error instanceof StorageError && error.code === 'SHARD_NOT_FOUND')) throw error;
    });
    if (!described) return;
    const end = Math.max(described.end, this.#appendedTo);
    const isStale = clock.now() - (this.#indexedAtMs ?? clock.now()) > INDEX_AGE_MS_MAX;
    if (isStale && this.#queues.size > 0 && this.#indexedTo < end) {
      this.#queues.clear();
      this.#indexBytes = 0;
      this.#indexedTo = 0;
    }
    this.#indexedAtMs = clock.now();
    this.#indexedTo = Math.max(this.#indexedTo, described.logStart);
    while (this.#indexedTo < end) {
      if (this.#isClosed) throw new StorageError('CLOSED', 'the broker is closed');
      const page = await readRecords(this.#deps, this.id, { from: parseOffset(this.#indexedTo), ...LOAD_PAGE });
      for (const record of page.records) this.#index(record);
      this.#indexedTo = page.next;
      if (page.next < end) await nextTurn(clock);
    }
  }

  #index({ key = '', payload, offset }: StoredRecord): void {
    const [kind, queue = '', id = ''] = key.split('/');
    const letters: QueueLetters = this.#queues.get(queue) ?? { all: new Map(), requested: new Map(), bytes: 0 };
    const known = letters.all.get(id);
    if (kind === 'retry' && known !== undefined && payload.length > 0) letters.requested.set(id, known);
    if (kind !== 'letter') return;
    const open = this.#openWrites.get(key);
    if (open !== undefined && offset >= open.from) open.isStored = true;
    const entry = payload.length > 0 ? this.#entryOf(id, offset, payload) : undefined;
    letters.all.delete(id);
    letters.requested.delete(id);
    if (entry !== undefined) letters.all.set(id, entry);
    letters.bytes += (entry?.bytes ?? 0) - (known?.bytes ?? 0);
    this.#indexBytes += memoryOf(entry) - memoryOf(known);
    if (letters.all.size > 0) this.#queues.set(queue, letters);
    else this.#queues.delete(queue);
  }

  #entryOf(id: string, offset: number, stored: Buffer): LetterEntry | undefined {
    const letter = new StoredMessage(stored);
    const failed = parseDeadLetter(letter);
    if (failed === undefined) return undefined;
    if (failed.name.filter !== this.#lastFilter) this.#lastFilter = failed.name.filter;
    const { topicName, publisherId, publishedAtMs } = failed.message;
    return {
      id,
      offset,
      bytes: stored.length,
      failedAtMs: letter.publishedAtMs,
      topicName,
      filter: this.#lastFilter,
      publisherId,
      publishedAtMs,
    };
  }
}
