// The client's queue of appends for one shard. Sends them to the shard's writer and retries them.
//
// Invariants:
//   - Groups are sent and settled in creation order.
//   - A retried group has the same producer, epoch and sequence, so the journal deduplicates it. The journal remembers
//     only five batches per producer, so fewer than five groups of one producer are in flight.
//   - Every will and delayed message has a producer of its own. Many of them are in flight together, so that they share
//     a sync. This starts once the writer has stored a group, because a writer that is not ready could reorder them.
//   - A group that times out is never resent. Later groups use a new epoch, so a delayed duplicate cannot be stored
//     after them.
//   - The journal starts the sequence of an epoch at the first group that it receives. So only one group of a producer
//     is in flight until the journal has stored a group of that epoch.
//   - Conditional (`ifEnd`) appends without a producer of their own use a separate one, and each gets a new epoch. Only
//     one of them is in flight at a time. Rejecting such an append therefore leaves no sequence gap.
//   - Ordinary appends are gathered into groups. If such a group is rejected or times out, all later gathered groups
//     fail too, even unsent ones. The next group starts a new epoch.
//   - A group without a delay never waits here for a group that the writer is holding.
//   - Timeouts run from the last progress of the current attempt, so a slow link fails no append.

import { assert } from '@robustmq/stdx/assert';
import type { Backoff } from '@robustmq/stdx/backoff';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import {
  type AppendOptions,
  type AppendRecord,
  type AppendResult,
  type Offset,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';
import { partitionOf } from '../model/partition-name.js';
import type { AppendConnection, GroupOutcome } from './append-connection.js';
import { ShardAppendBatch } from './shard-append-batch.js';

/** Must be below the five batches that the journal tracks per producer. */
const IN_FLIGHT_MAX = 4;
/** The limit for all producers together. Far below the number of producers that the journal tracks per shard. */
const ALL_IN_FLIGHT_MAX = 256;
/**
 * A smaller group for a partition waits for the group in flight. A client's appends are divided among the partitions,
 * so its requests would otherwise multiply with their number.
 */
const PARTITION_GROUP_BYTES = 64 * 1024;
/** Refusals that also hold for earlier attempts: the journal has looked for a duplicate, or could not have one. */
const CONCLUSIVE_CODES: ReadonlySet<StorageError['code']> = new Set([
  'END_MOVED',
  'DISK_FULL',
  'SHARD_NOT_FOUND',
  'RECORD_TOO_LARGE',
  'INVALID_ARGUMENT',
]);

export interface AppendQueueDeps {
  readonly clock: Clock;
  readonly backoff: Backoff;
  /** Identifies this client among the journal's producers. */
  readonly producerId: string;
  readonly findWriter: (shard: ShardId) => Promise<AppendConnection>;
  /** Invalidates the cached writer of the shard. */
  readonly forgetWriter: (shard: ShardId) => void;
  readonly onEnd: (shard: ShardId, end: Offset) => void;
  readonly onSettled: (bytes: number) => void;
}

/** The state of the writer lookup. */
type Writer =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'sought' }
  | { readonly kind: 'known'; readonly connection: AppendConnection }
  | { readonly kind: 'waiting'; readonly timer: Timer };

export class AppendQueue {
  readonly shard: ShardId;
  readonly #deps: AppendQueueDeps;
  readonly #isPartition: boolean;
  #writer: Writer = { kind: 'unknown' };
  #waiting: ShardAppendBatch[] = [];
  #sent: ShardAppendBatch[] = [];
  #epoch = 0;
  #sequence = 0;
  /** The epoch of the next conditional (`ifEnd`) append. */
  #ifEndEpoch = 0;
  #isEstablished = false;
  /** Whether the current writer has stored a group. */
  #isWriterReady = false;
  /** The error with which the in-flight appends will be rejected. */
  #refusal: StorageError | undefined;
  #lastError: StorageError | undefined;
  #progressMs = Number.NEGATIVE_INFINITY;
  #idle: (() => void)[] = [];

  constructor(shard: ShardId, deps: AppendQueueDeps) {
    this.shard = shard;
    this.#deps = deps;
    this.#isPartition = partitionOf(shard) !== undefined;
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#sent.length === 0;
  }

  /** Since when the oldest pending append has made no progress, and the last known reason. */
  get waiting(): { readonly sinceMs: number; readonly why: string } | undefined {
    const oldest = this.#sent[0] ?? this.#waiting[0];
    const why = this.#lastError?.message ?? 'its journal node does not respond';
    return oldest && { sinceMs: Math.max(oldest.createdMs, this.#progressMs), why };
  }

  /**
   * Returns the shard's writer node if a pending append has made no progress since `beforeMs`. The node may then be
   * hung or partitioned, and the shard may have moved.
   */
  silentSince(beforeMs: number): number | undefined {
    const isSilent = (this.waiting?.sinceMs ?? beforeMs) < beforeMs;
    return isSilent && this.#writer.kind === 'known' ? this.#writer.connection.node : undefined;
  }

  append(records: readonly AppendRecord[], options: AppendOptions, recordBytes: number): Promise<AppendResult> {
    return new Promise((resolve, reject) => {
      const isAlone = options.producer !== undefined || options.ifEnd !== undefined;
      let group = isAlone ? undefined : this.#waiting.at(-1);
      if (!group?.takes(records.length, recordBytes)) {
        group = new ShardAppendBatch(this.shard, this.#deps.clock.now(), options);
        this.#waiting.push(group);
      }
      group.add({ records, resolve, reject }, recordBytes, options);
    });
  }

  /** Sends as many groups as allowed, looking up the writer first if necessary. */
  pump(): void {
    if (!this.#maySend()) return;
    if (this.#writer.kind === 'known' && this.#writer.connection.isClosed) this.#writer = { kind: 'unknown' };
    const writer = this.#writer;
    if (writer.kind === 'unknown') void this.#findWriter();
    if (writer.kind !== 'known') return;
    const { connection } = writer;
    if (connection.isUp) while (this.#maySend()) this.#send(connection);
    else connection.want(this);
  }

  /**
   * Returns whether the next group may be sent. After a rejection, only retries are sent until the groups in flight
   * have settled.
   */
  #maySend(): boolean {
    const [next] = this.#waiting;
    if (!next || this.#isWindowFull(next)) return false;
    if (next.attempt > 0) return true;
    const mayGrow = next.isGathered && this.#waiting.length === 1 && this.#sent.length > 0;
    const releasesHeld = next.delayMs === 0 && this.#sent.at(-1)?.delayMs !== 0;
    if (this.#isPartition && mayGrow && !releasesHeld && next.recordBytes < PARTITION_GROUP_BYTES) return false;
    if (next.ifEnd !== undefined && !next.producer && this.#sent.some(({ ifEnd }) => ifEnd !== undefined)) return false;
    return this.#refusal === undefined && !this.#sent.some(({ gap }) => gap);
  }

  #isWindowFull(next: ShardAppendBatch): boolean {
    const limit = this.#isEstablished ? IN_FLIGHT_MAX : 1;
    if (this.#sent.length < limit) return false;
    if (!this.#isWriterReady || this.#sent.length >= ALL_IN_FLIGHT_MAX) return true;
    const producer = this.#producerIdOf(next);
    return this.#sent.filter((group) => this.#producerIdOf(group) === producer).length >= limit;
  }

  #producerIdOf({ producer, ifEnd }: ShardAppendBatch): string {
    return producer?.id ?? (ifEnd === undefined ? this.#deps.producerId : `${this.#deps.producerId}/if-end`);
  }

  #send(connection: AppendConnection): void {
    const group = this.#waiting.shift();
    assert(group, 'somebody waits');
    if (group.producer === undefined && group.ifEnd !== undefined) {
      group.producer = { id: this.#producerIdOf(group), epoch: this.#ifEndEpoch++, sequence: 0 };
    } else if (group.producer === undefined) {
      group.producer = { id: this.#deps.producerId, epoch: this.#epoch, sequence: this.#sequence };
      this.#sequence += group.recordCount;
    }
    assert(!this.#isWindowFull(group), 'the journal can deduplicate all in-flight groups');
    group.attempt++;
    this.#sent.push(group);
    if (group.delayMs > 0 && this.#isWindowFull(group)) group.delayMs = 0; // no later group could release it
    connection.send(this, group);
  }

  settled(group: ShardAppendBatch, attempt: number, outcome: GroupOutcome): void {
    if (group.attempt !== attempt) return;
    const at = this.#sent.indexOf(group);
    if (at < 0) return; // already timed out
    if (outcome.kind === 'refused' && isRetriable(outcome.error)) {
      this.lost(outcome.error);
      return;
    }
    if (outcome.kind === 'refused' && outcome.error.code === 'SEQUENCE_GAP' && group.isGathered && at > 0) {
      // Hold the error until the previous group settles, because that group's outcome explains the gap.
      group.gap = outcome.error;
      return;
    }
    this.#sent.splice(at, 1);
    if (outcome.kind === 'done') this.#done(group, outcome.firstOffset);
    else this.#refused(group, outcome.error);
    for (let next = this.#sent[0]; next?.gap; next = this.#sent[0]) {
      this.#sent.shift();
      this.#refused(next, next.gap);
    }
    this.#endRefusal();
    this.pump();
    this.#notifyIdle();
  }

  progressed(): void {
    this.#progressMs = this.#deps.clock.now();
  }

  #done(group: ShardAppendBatch, firstOffset: number): void {
    this.progressed();
    if (group.isGathered) this.#isEstablished = true;
    this.#isWriterReady = true;
    this.#lastError = undefined;
    this.#deps.backoff.reset();
    this.#deps.onSettled(group.recordBytes);
    this.#deps.onEnd(this.shard, (firstOffset + group.recordCount) as Offset); // the offset after the last record
    group.resolve(firstOffset);
  }

  #refused(group: ShardAppendBatch, error: StorageError): void {
    this.#deps.onSettled(group.recordBytes);
    const reason = group.isGathered ? (this.#refusal ?? error) : error;
    if (group.isGathered) this.#refusal = reason;
    const mayBeStored = error.next === 'unknown' || (group.isInDoubt && !CONCLUSIVE_CODES.has(error.code));
    group.reject(mayBeStored ? withUnknownOutcome(reason) : reason);
    if (error.code === 'SHARD_NOT_FOUND') this.#deps.forgetWriter(this.shard);
  }

  #endRefusal(): void {
    const settled = this.#sent.length === 0 && (this.#waiting[0]?.attempt ?? 0) === 0;
    const refusal = this.#refusal;
    if (refusal === undefined || !settled) return;
    const following = refusal.next === 'never' ? [] : this.#waiting.filter(({ isGathered }) => isGathered);
    this.#waiting = this.#waiting.filter((group) => !following.includes(group));
    this.#startEpoch();
    for (const group of following) this.#reject(group, refusal);
  }

  /**
   * Starts a new epoch once no append is in flight. Queued groups lose their old sequence and get a new one when sent.
   */
  #startEpoch(): void {
    assert(this.#sent.length === 0, 'an epoch ends with no append in flight');
    this.#refusal = undefined;
    this.#epoch++;
    this.#sequence = 0;
    this.#isEstablished = false;
    for (const group of this.#waiting) if (group.isGathered) group.producer = undefined;
  }

  /** Requeues all in-flight appends, to be resent in order after a new writer lookup. */
  lost(error: StorageError): void {
    this.#lastError = error;
    this.#progressMs = Number.NEGATIVE_INFINITY; // otherwise failing attempts could follow each other forever
    this.#isWriterReady = false;
    this.#deps.forgetWriter(this.shard);
    for (const group of this.#sent) {
      group.attempt++;
      group.gap = undefined;
      group.isInDoubt = group.isWritten;
    }
    this.#waiting = [...this.#takeSent(), ...this.#waiting];
    if (this.#writer.kind === 'known') this.#writer = { kind: 'unknown' };
    if (error.next === 'never') this.#rejectAll(error);
    else if (this.#waiting.length > 0) this.#retryLater();
    this.#notifyIdle();
  }

  #retryLater(): void {
    if (this.#writer.kind !== 'unknown') return;
    const { clock, backoff } = this.#deps;
    const timer = clock.setTimer(backoff.nextDelayMs(), () => {
      this.#writer = { kind: 'unknown' };
      this.pump();
    });
    this.#writer = { kind: 'waiting', timer };
  }

  async #findWriter(): Promise<void> {
    this.#writer = { kind: 'sought' };
    try {
      const connection = await this.#deps.findWriter(this.shard);
      this.#writer = { kind: 'known', connection };
      this.pump();
    } catch (error) {
      this.#writer = { kind: 'unknown' };
      const failed = asStorageError(error);
      this.#lastError = failed;
      if (failed.next === 'never') this.#rejectAll(failed);
      else this.#retryLater();
    }
  }

  /** Fails the appends that have been pending for longer than `appendTimeoutMs`, unless they make progress. 0 fails all. */
  expire(appendTimeoutMs: number, { ignoresProgress = false } = {}): void {
    const cutoffMs = this.#deps.clock.now() - appendTimeoutMs;
    const oldest = this.#sent[0] ?? this.#waiting[0];
    if (!oldest || oldest.createdMs > cutoffMs || (this.#progressMs > cutoffMs && !ignoresProgress)) return;
    const isOld = ({ attempt, createdMs }: ShardAppendBatch) => attempt > 0 || createdMs <= cutoffMs;
    // A gathered group that times out also fails all later gathered groups. A standalone group affects no others.
    const isGathered = (group: ShardAppendBatch) => group.isGathered;
    const failsFollowing = [...this.#sent, ...this.#waiting].some((group) => isGathered(group) && isOld(group));
    const isExpired = (group: ShardAppendBatch) => isOld(group) || (failsFollowing && isGathered(group));
    const expired = [...this.#takeSent(), ...this.#waiting.filter(isExpired)];
    this.#waiting = this.#waiting.filter((group) => !isExpired(group));
    this.#startEpoch();
    for (const group of expired) this.#timeOut(group, appendTimeoutMs || Math.round(cutoffMs - oldest.createdMs));
    this.pump();
    this.#notifyIdle();
  }

  /**
   * Removes and returns the in-flight groups. Withdraws those that the connection has not written yet, so they are
   * never sent.
   */
  #takeSent(): readonly ShardAppendBatch[] {
    const sent = this.#sent;
    this.#sent = [];
    if (sent.length > 0 && this.#writer.kind === 'known') this.#writer.connection.withdraw(sent);
    return sent;
  }

  #timeOut(group: ShardAppendBatch, appendTimeoutMs: number): void {
    const why = this.#lastError ? `: ${this.#lastError.message}` : '';
    const text = `an append to shard ${this.shard} timed out after ${appendTimeoutMs} ms${why}`;
    this.#reject(group, new StorageError('UNAVAILABLE', text, { cause: this.#lastError }));
  }

  /** Rejects all appends after a non-retriable error. */
  #rejectAll(error: StorageError): void {
    const groups = [...this.#takeSent(), ...this.#waiting];
    this.#waiting = [];
    if (groups.length > 0) this.#startEpoch();
    for (const group of groups) this.#reject(group, error);
    this.#notifyIdle();
  }

  /** Rejects a group. If the group may have been stored and the shard still exists, the error is UNKNOWN_OUTCOME. */
  #reject(group: ShardAppendBatch, error: StorageError): void {
    this.#deps.onSettled(group.recordBytes);
    const isUnknown = group.isWritten && error.code !== 'SHARD_NOT_FOUND';
    const text = `${error.message}; the append may have been stored`;
    group.reject(isUnknown ? new StorageError('UNKNOWN_OUTCOME', text, { cause: error }) : error);
  }

  /** Resolves when all accepted appends have settled. */
  drain(): Promise<void> {
    if (this.isIdle) return Promise.resolve();
    return new Promise((resolve) => {
      this.#idle.push(resolve);
    });
  }

  close(): void {
    if (this.#writer.kind === 'waiting') this.#writer.timer.cancel();
    this.#rejectAll(new StorageError('CLOSED', 'the storage is closed'));
    assert(this.isIdle, 'a closed queue is empty');
  }

  #notifyIdle(): void {
    if (!this.isIdle) return;
    for (const resolve of this.#idle.splice(0)) resolve();
  }
}

/**
 * Returns whether the error is retriable on this or another node. If the previous writer already stored the append, the
 * retry returns the original offset.
 */
function isRetriable({ code }: StorageError): boolean {
  return code === 'UNAVAILABLE' || code === 'NOT_LEADER' || code === 'UNKNOWN_OUTCOME';
}

export function asStorageError(error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  return new StorageError('UNAVAILABLE', error instanceof Error ? error.message : String(error), { cause: error });
}
