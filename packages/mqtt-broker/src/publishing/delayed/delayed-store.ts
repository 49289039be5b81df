// Stores delayed messages in a compacted shard and indexes them by due time in an in-memory heap.
//
//   mqtt/<tenant>/delayed     key: unique per message. payload: stored-message.ts, with the due time as the
//                             publish time. tag: `delay:<seconds>`; earlier versions wrote none. An empty payload
//                             deletes the message. In a cluster, a mark may replace the message before it is deleted
//                             (delayed-publish-marker.ts).
//
// Invariants:
//   - A message is appended once, on acceptance, and acknowledged afterwards. Only its due time and offset stay in
//     memory.
//   - Messages with the same due time are returned in the order they were accepted.
//   - A message counts against the limits from store() until it is deleted or its append fails.
//   - In a cluster, every broker sees all messages in shard order (compacted-shard-cache.ts), so any broker can publish the
//     due ones.

import { hash } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { BinaryHeap } from '@robustmq/stdx/binary-heap';
import { ageOf, rebased } from '@robustmq/stdx/clock';
import { CLOCK_SKEW_MS_MAX } from '@robustmq/stdx/clock-steps';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { hash32 } from '@robustmq/stdx/hash32';
import type { ShardDescription, ShardId, StoredRecord } from '@robustmq/storage-adapter';
import type { BackpressureGate } from '../../limits/backpressure-gate.js';
import { FirstLevelUsage, type LevelUsage } from '../../limits/first-level-usage.js';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { Message } from '../../protocol/message.js';
import { DELAYED_SHARD } from '../../sessions/delivery/delivery-interfaces.js';
import {
  CompactedShardCache,
  type CompactedShardCacheDeps,
  type KeyedRecord,
} from '../../storage/log/compacted-shard-cache.js';
import { encodePublishedMark, offsetOfPublished } from '../../storage/log/delayed-publish-marker.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { type IndexedPayload, readIndexedRecords } from '../../storage/log/read-indexed-records.js';
import { encodeStoredMessage, type PacketOrigin, StoredMessage } from '../../storage/log/stored-message.js';

/** The index entry of a pending message. */
export interface DelayedEntry {
  readonly key: string;
  /** The due time on the clock as it is set now. */
  dueAtMs: number;
  /** A timestamp of the start of the delay. */
  readonly sinceMs: number;
  readonly delayMs: number;
  readonly offset: number;
  /** The record size. */
  readonly bytes: number;
  /** The hash of the target topic. */
  readonly topicHash: number;
  /** The counters of the topic's first level. */
  readonly level: LevelUsage;
}

/** Replaces a published message until its packet id is durably recorded. */
export interface PublishedMark {
  readonly key: string;
  /** The epoch of the broker that accepted the message. */
  readonly acceptedBy: number;
}

/** `gone`: a later record has replaced the message. */
export type DelayedRead = StoredMessage | 'gone' | 'unreadable';

interface Waiting {
  readonly dueAtMs: number;
  readonly topicName: string;
}

interface Change {
  /**
   * The size of a new message, or 0 for a deletion or a mark. It counts against the limits as soon as store() is
   * called.
   */
  readonly bytes: number;
  readonly resolve: (at: StoredAt) => void;
  readonly reject: (error: unknown) => void;
}

export interface DelayedStoreDeps extends CompactedShardCacheDeps {
  readonly options: {
    readonly tenant: string;
    readonly delayedMessagesMax: number;
    readonly delayedBytesMax: number;
  };
  readonly limitReporter: LimitViolationReporter;
  readonly hasQuotas: () => boolean;
  /** Stops the loading. */
  readonly signal?: AbortSignal;
}

const DELAY_TAG = 'delay:';
const NOTHING = Buffer.alloc(0);

export class DelayedStore {
  readonly id: ShardId;
  readonly #deps: DelayedStoreDeps;
  readonly #shard: CompactedShardCache<Change>;
  /** Pending messages by key. */
  readonly #waiting = new Map<string, DelayedEntry>();
  /** Pending messages that are not being published, by due time. May also contain stale entries. */
  readonly #heap = new BinaryHeap<DelayedEntry>(
    // Ties are broken by acceptance order.
    (a, b) => a.dueAtMs < b.dueAtMs || (a.dueAtMs === b.dueAtMs && a.offset < b.offset),
  );
  /**
   * Makes keys unique across restarts and brokers. A standalone broker uses the shard's end offset at startup, which
   * grows with every append. A broker in a cluster uses its epoch.
   */
  #keyPrefix: string;
  #keys = 0;
  #onAdded = () => {};
  readonly #marks = new Map<string, PublishedMark>();
  #messages = 0;
  #bytes = 0;
  /** The messages of #waiting. */
  readonly #levels = new FirstLevelUsage();

  private constructor(deps: DelayedStoreDeps, position: ShardDescription) {
    this.#deps = deps;
    this.id = position.shard;
    this.#keyPrefix = `${position.end}-`;
    const { storage, clock, logger, losses, newBacklog, onProgress } = deps;
    this.#shard = new CompactedShardCache({ storage, clock, logger, losses, newBacklog, onProgress }, position, {
      recordsAre: 'delayed messages',
      unusedKey: '$fence',
      successorOf,
      ownRecords: 'inOffsetOrder', // or this broker's messages would overtake earlier ones from peers
      mirror: {
        onRecord: (record) => this.#onRecord(record),
        onPage: () => {
          this.#dropPublished();
          this.#onAdded();
        },
        onStored: ({ bytes, resolve }, offset) => {
          if (bytes > 0) this.#uncount(bytes); // now counted as a record
          resolve({ shard: DELAYED_SHARD, offset });
        },
        onFailed: ({ bytes, reject }, error) => {
          if (bytes > 0) this.#uncount(bytes);
          reject(error);
        },
      },
    });
  }

  /** Opens the shard and loads the pending messages. Errors: StorageError. */
  static async open(deps: DelayedStoreDeps): Promise<DelayedStore> {
    const { storage, options } = deps;
    const id = await storage.createShard(`mqtt/${options.tenant}/delayed`, { cleanup: 'compact' });
    const store = new DelayedStore(deps, await storage.describeShard(id));
    await store.#shard.load(deps.signal);
    assert(store.#waiting.size === store.#messages, 'the count must match the pending messages');
    return store;
  }

  /**
   * Starts following the changes that peers make. `epoch` is this broker's epoch. `onAdded` is called when new messages
   * arrive, whichever broker accepted them.
   */
  follow(epoch: number, onAdded: () => void): void {
    this.#keyPrefix = `${epoch}-`;
    this.#onAdded = onAdded;
    this.#shard.share();
  }

  /** Stops following the changes that peers make. */
  unfollow(): void {
    this.#shard.unshare();
  }

  #onRecord(record: KeyedRecord): void {
    const { key } = record;
    const before = this.#waiting.get(key);
    if (before !== undefined) {
      this.#waiting.delete(key);
      this.#uncount(before.bytes);
      this.#levels.change(before.level, -1, -before.bytes);
    }
    const entry = this.#stateOf(record);
    if (entry === undefined) return;
    this.#waiting.set(key, entry);
    this.#count(entry.bytes);
    this.#levels.change(entry.level, 1, entry.bytes);
    this.#heap.push(entry);
  }

  /** Removes the entries that a peer has published. They were due, so they are at the top of the heap. */
  #dropPublished(): void {
    for (let first = this.#heap.peek(); first !== undefined && !this.#waits(first); first = this.#heap.peek())
      this.#heap.shift();
  }

  /** Returns the pending message in this record, if any, and updates the marks. */
  #stateOf(record: KeyedRecord): DelayedEntry | undefined {
    const { key, offset, payload } = record;
    const stage = stageOf(payload);
    this.#marks.delete(key);
    if (stage === 'unreadable') this.#onUnreadable(offset);
    if (typeof stage !== 'object') return undefined;
    if ('dueAtMs' in stage) {
      const { sinceMs, delayMs } = this.#delayOf(record, stage.dueAtMs);
      return {
        key,
        dueAtMs: rebased(this.#deps.clock, sinceMs) + delayMs,
        sinceMs,
        delayMs,
        topicHash: hash32(stage.topicName),
        level: this.#levels.levelOf(stage.topicName),
        offset,
        bytes: payload.length,
      };
    }
    this.#marks.set(key, { key, acceptedBy: acceptorOf(key) });
    return undefined;
  }

  /** A delay that a clock has dated in the future starts now. */
  #delayOf(record: KeyedRecord, dueAtMs: number): Pick<DelayedEntry, 'sinceMs' | 'delayMs'> {
    const { clock } = this.#deps;
    const sinceMs = delayedSinceMs(record, dueAtMs);
    const delayMs = dueAtMs - sinceMs;
    const aheadMs = -ageOf(clock, sinceMs);
    if (aheadMs <= CLOCK_SKEW_MS_MAX) return { sinceMs, delayMs };
    // Without a tag, the delay is only a lower bound, because the storage's timestamp may be too high.
    return { sinceMs: clock.wallTime(), delayMs: delayTagOf(record) === undefined ? delayMs + aheadMs : delayMs };
  }

  /** Computes the due times again. A step moves only those that its clock has dated, so the order may change. */
  reschedule(): void {
    const queued = [...this.#heap];
    for (const entry of new Set([...this.#waiting.values(), ...queued]))
      entry.dueAtMs = rebased(this.#deps.clock, entry.sinceMs) + entry.delayMs;
    this.#heap.clear();
    for (const entry of queued) this.#heap.push(entry);
  }

  /** The messages that are not published yet. */
  entries(): Iterable<DelayedEntry> {
    return this.#waiting.values();
  }

  /** Resolves when this broker knows every change that is stored. Errors: StorageError. */
  async catchUp(): Promise<void> {
    await this.#shard.settled();
    if (this.#shard.isShared) await this.#shard.caughtUp();
  }

  /** Returns the records whose messages are not published yet. Errors: StorageError. */
  async currentOf(records: readonly KeyedRecord[]): Promise<KeyedRecord[]> {
    await this.catchUp();
    return records.filter(({ key, offset }) => this.#waiting.get(key)?.offset === offset);
  }

  /** The number of pending messages, including in-flight appends. */
  get size(): number {
    return this.#messages;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Changes that are not stored yet. */
  get backlog(): BackpressureGate {
    return this.#shard.backlog;
  }

  /** The offset up to which the shard has been applied. */
  get end(): number {
    return this.#shard.end;
  }

  /** The next due time, in Unix milliseconds. */
  get nextDueAtMs(): number | undefined {
    return this.#heap.peek()?.dueAtMs;
  }

  /** The maximum number of pending messages. */
  get messagesMax(): number {
    return this.#deps.options.delayedMessagesMax;
  }

  admits(message: Message): boolean {
    const { delayedMessagesMax, delayedBytesMax } = this.#deps.options;
    const who = { topic: message.topicName, clientId: message.publisherId };
    if (this.#deps.limitReporter.lacksMemory('delayed message', 'client', who)) return false;
    const fits = this.#messages < delayedMessagesMax && this.#bytes + message.payload.length <= delayedBytesMax;
    const largestLevel = fits ? this.#refusedLevel(message.topicName) : undefined;
    if (fits && largestLevel === undefined) return true;
    this.#deps.limitReporter.report('delayed', {
      topic: message.topicName,
      clientId: message.publisherId,
      bytes: message.payload.length,
      messages: this.#messages,
      messagesMax: delayedMessagesMax,
      delayedBytes: this.#bytes,
      bytesMax: delayedBytesMax,
      largestLevel,
    });
    return false;
  }

  #refusedLevel(topicName: string): string | undefined {
    if (!this.#deps.hasQuotas()) return undefined;
    const { delayedMessagesMax, delayedBytesMax } = this.#deps.options;
    return this.#levels.refusedLevel(topicName, [
      { max: delayedMessagesMax, of: ({ messages }) => messages },
      { max: delayedBytesMax, of: ({ bytes }) => bytes },
    ]);
  }

  /** The key that the next store() will use. */
  get nextKey(): string {
    return `${this.#keyPrefix}${this.#keys}`;
  }

  /**
   * Stores a message that is due at `publishedAtMs`, and resolves to its position. It replaces a pending message with
   * the same key. Errors: StorageError.
   */
  store(
    message: Message,
    delaySeconds: number,
    origin: PacketOrigin | undefined,
    key = this.nextKey,
  ): Promise<StoredAt> {
    const payload = encodeStoredMessage(message, origin);
    this.#keys++;
    this.#count(payload.length);
    return new Promise((resolve, reject) => {
      this.#shard.append(
        { key, tags: [DELAY_TAG + delaySeconds], payload },
        { bytes: payload.length, resolve, reject },
      );
    });
  }

  /** Takes due entries off the heap until a limit is reached. They stay in storage until remove() is called. */
  takeDue(nowMs: number, limits: { readonly messages: number; readonly bytes: number }): DelayedEntry[] {
    const due: DelayedEntry[] = [];
    let bytes = 0;
    while (
      due.length < limits.messages &&
      bytes < limits.bytes &&
      (this.nextDueAtMs ?? Number.POSITIVE_INFINITY) <= nowMs
    ) {
      const entry = this.#heap.shift();
      if (entry === undefined || !this.#waits(entry)) continue;
      due.push(entry);
      bytes += entry.bytes;
    }
    return due;
  }

  /** Requeues an entry that could not be published. */
  putBack(entry: DelayedEntry): void {
    if (this.#waits(entry)) this.#heap.push(entry);
  }

  /** Returns whether the message is still pending. A peer may have published it. */
  #waits(entry: DelayedEntry): boolean {
    return this.#waiting.get(entry.key) === entry;
  }

  #onUnreadable(offset: number, error?: string): void {
    this.#deps.logger.error({ shard: this.id, offset, error }, 'a delayed message cannot be read; skipped');
    this.#deps.losses.messagesLost({ shard: this.id, from: offset, to: offset + 1 });
  }

  /** Returns a result for each entry, in the same order. A rejection has a StorageError. */
  async read(entries: readonly DelayedEntry[]): Promise<PromiseSettledResult<DelayedRead>[]> {
    const results = await readIndexedRecords(this.#deps, this.id, entries);
    return results.map((result, i) =>
      result.status === 'rejected' ? result : { ...result, value: this.#decode(at(entries, i), result.value) },
    );
  }

  #decode({ offset }: DelayedEntry, payload: IndexedPayload): DelayedRead {
    if (payload === 'lost') return 'unreadable';
    if (payload === 'gone') return payload;
    try {
      return new StoredMessage(payload);
    } catch (error) {
      this.#onUnreadable(offset, errorMessage(error));
      return 'unreadable';
    }
  }

  /** Deletes a message from storage. Errors: StorageError. */
  remove({ key }: Pick<DelayedEntry, 'key'>): Promise<StoredAt> {
    return this.#replace(key, NOTHING);
  }

  /** Replaces a published message with a mark that identifies its packet. Errors: StorageError. */
  mark({ key, offset }: DelayedEntry, message: StoredMessage, origin: PacketOrigin): Promise<StoredAt> {
    return this.#replace(key, encodePublishedMark(message, { offset, origin }));
  }

  /** The marks of published messages. */
  get marks(): Iterable<PublishedMark> {
    return this.#marks.values();
  }

  /** Removes a mark that is not needed any more. */
  unmark({ key }: PublishedMark): void {
    const mark = this.#marks.get(key);
    if (mark === undefined || !this.#marks.delete(key)) return;
    this.#replace(key, NOTHING).catch(() => this.#marks.set(key, mark)); // retried later
  }

  #replace(key: string, payload: Buffer): Promise<StoredAt> {
    return new Promise((resolve, reject) => {
      this.#shard.append({ key, payload }, { bytes: 0, resolve, reject });
    });
  }

  get hasAbandonedAppend(): boolean {
    return this.#shard.hasAbandonedAppend;
  }

  /** For shutdown: stops retrying appends, and resolves when none is in flight. */
  stopRetriesAndDrain(): Promise<void> {
    return this.#shard.stopRetriesAndDrain();
  }

  #count(bytes: number): void {
    assert(bytes > 0, 'a pending message must have a size');
    this.#messages++;
    this.#bytes += bytes;
  }

  #uncount(bytes: number): void {
    this.#messages--;
    this.#bytes -= bytes;
    assert(this.#messages >= 0 && this.#bytes >= 0, 'the counters must not be negative');
    assert(this.#messages > 0 || this.#bytes === 0, 'an empty store must have no bytes');
  }
}

/**
 * Returns the epoch of the broker that accepted the message. For the key of a standalone broker, the result is a lower
 * number that is not an epoch.
 */
export function acceptorOf(key: string): number {
  return Number.parseInt(key, 10);
}

const delayTagOf = ({ tags }: StoredRecord): string | undefined => tags.find((one) => one.startsWith(DELAY_TAG));

/** Returns when the delay of a stored message began, which is when the message was accepted. */
export function delayedSinceMs(record: StoredRecord, dueAtMs: number): number {
  const tag = delayTagOf(record);
  return tag === undefined
    ? Math.min(dueAtMs, record.timestampMs)
    : dueAtMs - Number(tag.slice(DELAY_TAG.length)) * 1000;
}

/** Returns the key of a will, which is the same for all attempts on all brokers. */
export const keyOfWill = (id: string): string => `0-${hash('sha256', id, 'base64url')}`;

type Stage = Waiting | { readonly publishedFrom: number } | 'removed' | 'unreadable';

/** Decodes the state that a record gives its message: pending, published or deleted. */
function stageOf(payload: Buffer): Stage {
  if (payload.length === 0) return 'removed';
  try {
    const message = new StoredMessage(payload);
    const publishedFrom = offsetOfPublished(message);
    return publishedFrom === undefined ? waitingOf(message) : { publishedFrom };
  } catch {
    return 'unreadable'; // the caller logs it with the offset
  }
}

function waitingOf({ publishedAtMs, topicName }: Pick<Message, 'publishedAtMs' | 'topicName'>): Waiting {
  return { dueAtMs: publishedAtMs, topicName };
}

/**
 * Checks whether `found`, the record now stored under a key, has replaced `appended`, which this broker wrote earlier.
 * Returns `gone` if `found` is a deletion. Returns the offset of the published message if `found` is a mark. Either
 * result proves that `appended` was stored, because a broker publishes or deletes only messages that it has read.
 */
function successorOf(found: Buffer, appended: Buffer): number | 'gone' | undefined {
  const now = stageOf(found);
  const before = stageOf(appended);
  if (now === 'removed' && before !== 'removed') return 'gone';
  if (typeof before !== 'object' || !('dueAtMs' in before)) return undefined;
  return typeof now === 'object' && 'publishedFrom' in now ? now.publishedFrom : undefined;
}
