import type { AppendRecord, AppendResult, StorageError } from '@robustmq/storage-adapter';
import type { Segment, UnwrittenBatch } from '../segment/segment.js';

/** An append that waits for its batch to become durable. */
export interface PendingAppend {
  readonly records: readonly AppendRecord[];
  readonly firstOffset: number;
  readonly resolve: (result: AppendResult) => void;
  readonly reject: (error: StorageError) => void;
}

/** The appends of one batch and the budget bytes that they hold. */
export interface WaitingAppends {
  readonly appends: readonly PendingAppend[];
  readonly bytes: number;
}

/** Sends the batches of a replicated shard to all its replicas instead of only the local WAL. */
export interface BatchReplication {
  send(batch: StoredBatch, waiting: WaitingAppends): void;
}

/** The cached recent batches of a shard. */
export interface BatchTail {
  push(batch: StoredBatch): void;
  /** Removes the oldest batch. Does nothing if it was already removed. */
  shift(batch: StoredBatch): void;
}

/** An encoded batch, in flight or durable: its immutable bytes and their location. */
export interface StoredBatch extends UnwrittenBatch {
  readonly tail: BatchTail;
  readonly segment: Segment;
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly timestampMs: number;
}
