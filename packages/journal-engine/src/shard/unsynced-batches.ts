// Queues the acknowledged batches of a relaxed shard until they are synced to the WAL. Readers already see them. A
// crash loses only these batches, which are the newest part of the shard.
//
// Invariants:
//   - Batches reach the WAL in order and without gaps, so a crash leaves a prefix of the log.
//   - The queue is written when it reaches the shard's age limit or size limit, whichever comes first.
//   - The batches count as in flight until they are durable, so the write budget bounds them.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { StorageError } from '@robustmq/storage-adapter';
import type { StoredBatch } from './pending-batch-types.js';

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

  add(batch: StoredBatch, bytes: number): void {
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
    for (const { batch, bytes } of this.#waiting.splice(0)) this.#deps.onReleased(batch, bytes);
    this.#waitingBytes = 0;
    this.#resolveWatchers();
  }

  #settled(one: Unsynced, error: StorageError | undefined): void {
    if (error) {
      this.#refused ??= { batches: [], error };
      this.#refused.batches.push(one);
    } else {
      assert(!this.#refused, 'no batch becomes durable after a rejected one');
      this.#deps.onReleased(one.batch, one.bytes);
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

  /** Requeues rejected batches. Retries on a full disk, but not on a failed one. */
  #requeue({ batches, error }: { readonly batches: Unsynced[]; readonly error: StorageError }): void {
    this.#waiting = [...batches, ...this.#waiting];
    for (const { batch } of batches) this.#waitingBytes += batch.buffer.length;
    for (const { reject } of this.#watchers.splice(0)) reject(error);
    if (error.code === 'FAILED') return;
    this.#timer ??= this.#deps.clock.setTimer(this.limits.ms, () => this.submit());
  }

  /** Submits the queue if it has reached the size limit, and otherwise starts the timer for the age limit. */
  #schedule(): void {
    assert(this.#waitingBytes > 0, 'the timer is set only for a non-empty queue');
    if (this.#waitingBytes >= this.limits.bytes) this.submit();
    else this.#timer ??= this.#deps.clock.setTimer(this.limits.ms, () => this.submit());
  }

  #resolveWatchers(): void {
    for (const { resolve } of this.#watchers.splice(0)) resolve();
  }
}
