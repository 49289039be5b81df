// Connects the shards to the WAL. Batches the appends of each event-loop iteration, and notifies the rest of the engine
// when they are durable.
//
// Invariant: the appends to a shard in one iteration become one batch and one WAL frame, so they share the cost of a
// frame, a checksum and a callback.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import type { Wal, WalError } from '@robustmq/wal';
import { walParts } from '../batch/batch-format.js';
import type { BatchMemoryPool } from '../batch/batch-memory-pool.js';
import type { DiskState } from '../model/disk-state.js';
import type { Segment } from '../segment/segment.js';
import { WAL_KIND } from '../wal-frames/frame-kind.js';
import type { StoredBatch } from './pending-batch-types.js';
import { WriteBudget, type WriteBudgetOptions } from './pending-write-limits.js';
import type { TailCache } from './tail-cache.js';

export interface BatchWriterDeps {
  readonly clock: Clock;
  readonly wal: Wal;
  readonly state: DiskState;
  /** Claims disk space for an append, or returns the error. */
  readonly claimSpace: (bytes: number, kind: 'ordinary' | 'freesSpace') => StorageError | undefined;
  readonly cache: TailCache;
  readonly memory: BatchMemoryPool;
}

/** The part of a shard that produces batches. */
export interface BatchSource {
  /** Encodes the gathered appends as one batch and passes it to write(). */
  makeBatch(): void;
  readonly wantsPrepared: boolean;
}

/** Receives batch and segment events, for the flusher and the roller. */
export interface WriterListener<Log extends BatchSource> {
  /** Called when a segment has durable batches to write to its file. */
  onUnwritten(segment: Segment): void;
  /** Called when the last batch of a sealed segment is durable, so that the segment can be closed. */
  onSealed(log: Log, segment: Segment): void;
  onNearlyFull(log: Log): void;
  /** Called when the WAL has run out of disk space. */
  onDiskFull(reason: string): void;
}

/** Writes the batches of all shards on one disk to its write-ahead log. */
export class WalBatchWriter<Log extends BatchSource> {
  appendedBatches = 0;
  appendedBytes = 0;
  readonly budget: WriteBudget;
  readonly #deps: BatchWriterDeps;
  #listener: WriterListener<Log> | undefined;
  #gathering = new Set<Log>();
  #outstanding = 0;
  /** The number of batches in flight to the WAL. */
  #inLog = 0;
  #refusing: StorageError | undefined;
  #refusals: (() => void)[] = [];
  #idleWaiters: (() => void)[] = [];

  constructor(options: WriteBudgetOptions, deps: BatchWriterDeps) {
    this.budget = new WriteBudget(options);
    this.#deps = deps;
  }

  /** The memory pool for batches. */
  get memory(): BatchMemoryPool {
    return this.#deps.memory;
  }

  listen(listener: WriterListener<Log>): void {
    this.#listener = listener;
  }

  /** Returns the error with which an append of this size is rejected. Otherwise it claims its disk space. */
  admit(bytes: number, kind: 'ordinary' | 'freesSpace'): StorageError | undefined {
    const { state, claimSpace } = this.#deps;
    const refusal = kind === 'freesSpace' ? state.reserveRefusal() : state.refusal();
    return refusal ?? this.budget.refusal(bytes) ?? claimSpace(bytes, kind);
  }

  /** Schedules the shard's batch for the end of this event-loop iteration. */
  gather(log: Log): void {
    if (this.#gathering.size === 0) this.#deps.clock.setImmediate(() => this.makeBatches());
    this.#gathering.add(log);
  }

  makeBatches(): void {
    if (this.#gathering.size === 0) return;
    const logs = this.#gathering;
    this.#gathering = new Set();
    for (const log of logs) log.makeBatch();
  }

  /** Submits a batch to the WAL. Calls `settled` when it is durable or has failed. */
  write(log: Log, batch: StoredBatch, settled: (error: StorageError | undefined) => void): void {
    this.appendedBatches++;
    this.appendedBytes += batch.buffer.length;
    this.#outstanding++;
    try {
      // After a rejected batch, reject all further batches until its shard has been notified and has rolled back.
      const refused = this.#deps.state.reserveRefusal() ?? this.#refusing;
      if (refused) throw refused;
      const { parts, lastCrc } = walParts(batch.buffer);
      const onDurable = (error?: WalError) => {
        this.budget.noteSettled(batch.buffer.length);
        settled(error === undefined ? undefined : this.#refused(error));
        this.#finished();
        this.#inLog--;
        assert(this.#inLog >= 0, 'the WAL settles a batch once');
        if (this.#inLog === 0) this.#deliverRejections();
      };
      this.#deps.wal.append(WAL_KIND.batch, parts, onDurable, lastCrc);
      this.budget.addLogged(batch.buffer.length);
      this.#inLog++;
    } catch (error) {
      const refused = this.#refused(error);
      this.#refusing = refused;
      this.#refusals.push(() => {
        settled(refused);
        this.#finished();
      });
      // Wait for earlier batches first. They may still become durable, and the shard rolls back only to their end.
      this.#deps.clock.setImmediate(() => {
        if (this.#inLog === 0) this.#deliverRejections();
      });
    }
    if (log.wantsPrepared) this.#listener?.onNearlyFull(log);
  }

  #deliverRejections(): void {
    for (const deliver of this.#refusals.splice(0)) deliver();
    if (this.#refusals.length === 0) this.#refusing = undefined;
  }

  /** Resolves when no batch is in flight. */
  idle(): Promise<void> {
    if (this.#outstanding === 0) return Promise.resolve();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  #finished(): void {
    this.#outstanding--;
    assert(this.#outstanding >= 0, 'a batch settles once');
    if (this.#outstanding > 0 || this.#idleWaiters.length === 0) return;
    const waiters = this.#idleWaiters;
    this.#idleWaiters = [];
    for (const resolve of waiters) resolve();
  }

  /** Called when a batch is durable locally and queued for its segment file. */
  stored(segment: Segment, bytes: number): void {
    this.budget.addUnwritten(bytes);
    this.#listener?.onUnwritten(segment);
  }

  /** Makes a committed batch readable by adding it to the tail cache. */
  committed(batch: StoredBatch): void {
    this.#deps.cache.add(batch);
  }

  sealed(log: Log, segment: Segment): void {
    this.#listener?.onSealed(log, segment);
  }

  #refused(error: unknown): StorageError {
    if (error instanceof StorageError) return error;
    const { code } = error as Partial<WalError>; // any thrown value
    const reason = errorMessage(error);
    if (code === 'OVERLOADED') return new StorageError('OVERLOADED', reason, { cause: error });
    if (code === 'DISK_FULL') {
      this.#listener?.onDiskFull(reason);
      return new StorageError('DISK_FULL', reason, { cause: error });
    }
    return this.#deps.state.fail(error);
  }
}
