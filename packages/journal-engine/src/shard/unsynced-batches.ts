// Queues the acknowledged batches of a relaxed shard until they are synced to the WAL. Readers already see them. A
// crash loses only these batches, which are the newest part of the shard.
//
// Invariants:
//   - Batches reach the WAL in order and without gaps, so a crash leaves a prefix of the log.
//   - The queue is written when it reaches the shard's age limit or size limit, whichever comes first.
//   - The batches count as in flight until they are durable, so the write budget bounds them.
//   - The queue spans at most UNSYNCED_OFFSETS_MAX offsets, which recovery skips (shard/offset-reservation.ts).

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { STORAGE_LIMITS, type StorageError } from '@robustmq/storage-adapter';
import type { StoredBatch } from './pending-batch-types.js';

/** The smallest limit that any batch fits. */
export const UNSYNCED_OFFSETS_MAX: number = STORAGE_LIMITS.batchRecordsMax;

export interface UnsyncedLimits {
  readonly ms: number;
  readonly bytes: number;
}

export interface UnsyncedBatchesDeps {
  readonly clock: Clock;
  readonly limits: UnsyncedLimits;
  /** Submits a batch to the WAL. Calls `settled` once per batch, in submission order. */
  readonly write: (batch: StoredBatch, settled: (error: StorageError | undefined) => void) => void;
  /** Called when a batch leaves the queue, because it is durable or dropped. */
  readonly onReleased: (batch: StoredBatch, bytes: number) => void;
}

interface Unsynced {
  readonly batch: StoredBatch;
  readonly bytes: number;
}

export class UnsyncedBatches {
  readonly #deps: UnsyncedBatchesDeps;
  limits: UnsyncedLimits;
  #waiting: Unsynced[] = [];
  #waitingBytes = 0;
  /** The number of offsets in the waiting and in-flight batches. */
  #offsets = 0;
  /** The number of batches in flight to the WAL. */
  #inFlight = 0;
  #refused: { readonly batches: Unsynced[]; readonly error: StorageError } | undefined;
  #timer: Timer | undefined;
  #watchers: { readonly resolve: () => void; readonly reject: (error: StorageError) => void }[] = [];

  constructor(deps: UnsyncedBatchesDeps) {
    this.#deps = deps;
    this.limits = deps.limits;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#inFlight === 0;
  }

  hasRoomFor({ baseOffset, endOffset }: StoredBatch): boolean {
    return this.isEmpty || this.#offsets + endOffset - baseOffset <= UNSYNCED_OFFSETS_MAX;
  }

  add(batch: StoredBatch, bytes: number): void {
    this.#offsets += batch.endOffset - batch.baseOffset;
    assert(this.#offsets <= UNSYNCED_OFFSETS_MAX, 'a crash loses only reserved offsets');
    const last = this.#waiting.at(-1)?.batch;
    assert(last === undefined || last.endOffset === batch.baseOffset, 'the queued batches are contiguous');
    this.#waiting.push({ batch, bytes });
    this.#waitingBytes += batch.buffer.length;
    this.#schedule();
  }

  /** Writes all queued batches to the WAL, unless an earlier write is still in flight. */
  submit(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#inFlight > 0 || this.#waiting.length === 0) return;
    assert(this.#refused === undefined, 'rejected batches are resubmitted before later ones');
    const batches = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#inFlight = batches.length;
    for (const one of batches) this.#deps.write(one.batch, (error) => this.#settled(one, error));
  }

  /** Resolves when all batches are durable. Rejects if the disk rejects them. */
  settle(): Promise<void> {
    if (this.isEmpty) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#watchers.push({ resolve, reject });
      this.submit();
    });
  }

  /** Drops the queued batches of a deleted shard. */
  drop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const one of this.#waiting.splice(0)) this.#release(one);
    this.#waitingBytes = 0;
    this.#resolveWatchers();
  }

  #settled(one: Unsynced, error: StorageError | undefined): void {
    if (error) {
      this.#refused ??= { batches: [], error };
      this.#refused.batches.push(one);
    } else {
      assert(!this.#refused, 'no batch becomes durable after a rejected one');
      this.#release(one);
    }
    this.#inFlight--;
    assert(this.#inFlight >= 0, 'a batch settles once');
    if (this.#inFlight > 0) return;
    const refused = this.#refused;
    this.#refused = undefined;
    if (refused) this.#requeue(refused);
    else if (this.#watchers.length > 0 && this.#waiting.length > 0) this.submit();
    else if (this.#waiting.length > 0) this.#schedule();
    if (this.isEmpty) this.#resolveWatchers();
  }

  #release({ batch, bytes }: Unsynced): void {
    this.#offsets -= batch.endOffset - batch.baseOffset;
    this.#deps.onReleased(batch, bytes);
  }

  /** Requeues rejected batches. Retries on a full disk, but not on a failed one. */
  #requeue({ batches, error }: { readonly batches: Unsynced[]; readonly error: StorageError }): void {
    this.#waiting = [...batches, ...this.#waiting];
    for (const { batch } of batches) this.#waitingBytes += batch.buffer.length;
    for (const { reject } of this.#watchers.splice(0)) reject(error);
    if (error.code === 'FAILED') return;
    this.#timer ??= this.#deps.clock.setTimer(this.limits.ms, () => this.submit());
  }

  /** Submits the queue if it is large enough, and otherwise starts the timer for the age limit. */
  #schedule(): void {
    assert(this.#waitingBytes > 0, 'the timer is set only for a non-empty queue');
    if (this.#waitingBytes >= this.limits.bytes || this.#offsets >= UNSYNCED_OFFSETS_MAX / 2) this.submit();
    else this.#timer ??= this.#deps.clock.setTimer(this.limits.ms, () => this.submit());
  }

  #resolveWatchers(): void {
    for (const { resolve } of this.#watchers.splice(0)) resolve();
  }
}
