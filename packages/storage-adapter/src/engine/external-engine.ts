// The interface of an external engine. ExternalShardStorage makes a driver of it: queueing, retries, tails, ticks.

import type { Durability } from '../contract/capabilities.js';
import { StorageError } from '../contract/errors.js';
import type { AppendRecord, Offset, Producer, ShardId, StoredRecord } from '../contract/record.js';
import type {
  AppendResult,
  GroupOffset,
  KeyQuery,
  ReadOptions,
  ReadResult,
  ShardConfig,
  ShardDescription,
  TagQuery,
} from '../contract/shard-storage.js';
import type { WriterClaim } from '../contract/writer-claim.js';

export interface GroupedAppend {
  readonly records: readonly AppendRecord[];
  readonly producer: Producer | undefined;
  /** Given only where the engine has manyWriters. */
  readonly ifEnd: Offset | undefined;
  /** See AppendOptions. */
  readonly priority?: 'reclaim' | undefined;
}

/** How far a shard has come, as one writer sees it. */
export interface ShardProgress {
  readonly end: number;
  /** The sequence of the writer's last attempt; 0 if there was none. */
  readonly sequence: number;
}

/**
 * Names one group of appends of one storage instance: the engine does the same attempt once, however often it is sent,
 * and none that comes later than its successor.
 */
export interface Attempt {
  readonly writer: string;
  readonly sequence: number;
}

/** Refuses an append that could get the offset of a lost record. It is retried until the rollback is confirmed. */
export function behindExpected(engine: string, shard: ShardId): StorageError {
  return new StorageError('UNAVAILABLE', `${engine} lacks records of shard ${shard} that it had confirmed`);
}

/** For engines whose data can go back in time while a process is connected (rollback-detector.ts). */
export interface RollbackSupport {
  /** Returns the progress of shards, in their order; undefined for one that does not exist. */
  progressOf(shards: readonly ShardId[], writer: string): Promise<readonly (ShardProgress | undefined)[]>;
  /** Raises the end of a shard to at least this offset, which leaves a gap. */
  advanceEnd(shard: ShardId, end: number): Promise<void>;
}

/**
 * Refuses a group that comes late. No caller waits for this answer: a writer sends the next group when the one before
 * is settled.
 */
export function lateAttempt({ sequence }: Attempt): StorageError {
  return new StorageError('FAILED', `group ${sequence} of appends came when a later one had been done: it was refused`);
}

export type AppendOutcome =
  | { readonly kind: 'appended'; readonly result: AppendResult }
  | { readonly kind: 'refused'; readonly error: StorageError };

/** How an engine tells apart processes that write side by side. It decides in the same step as the change. */
export interface ManyWriters {
  /**
   * Makes this instance write as the holder of the epoch under the name. When it resolves, no other one that claimed a
   * lower epoch under that name changes anything any more. CLAIM_FENCED.
   */
  claimAs(claim: WriterClaim): Promise<void>;
  /**
   * Fences another writer below this epoch, unless that writer has a higher one; this instance goes on as it is.
   * CLAIM_FENCED.
   */
  fence(claim: WriterClaim): Promise<void>;
}

/**
 * The engine behind a driver. Every method rejects with a StorageError: UNAVAILABLE when nothing was done and a retry
 * may help, UNKNOWN_OUTCOME when the answer was lost.
 */
export interface ExternalEngine {
  /** The name of the engine in messages, such as `redis`. */
  readonly name: string;
  /** The losses that a resolved append survives, by the settings of the engine at the start. */
  readonly durability: Durability;
  readonly groupGenerations: boolean;
  /** Undefined for an engine to which one process writes at a time. */
  readonly manyWriters?: ManyWriters | undefined;
  readonly rollbacks?: RollbackSupport | undefined;
  /**
   * Makes this instance write as the holder of the epoch. When it resolves, no other one that claimed a lower epoch
   * changes anything any more: the engine decides, in the same step as the change. CLAIM_FENCED.
   */
  claim(epoch: number): Promise<void>;
  createShard(shard: ShardId, config: ShardConfig): Promise<void>;
  deleteShard(shard: ShardId): Promise<void>;
  listShards(prefix: string): Promise<ShardId[]>;
  describeShard(shard: ShardId): Promise<ShardDescription>;
  /**
   * Appends in one atomic step. The outcomes are in the order of the group. `expected` is what the engine has confirmed
   * before: one with RollbackSupport refuses the attempt if it has less.
   */
  appendGroup(
    shard: ShardId,
    group: readonly GroupedAppend[],
    attempt: Attempt,
    expected: ShardProgress,
  ): Promise<readonly AppendOutcome[]>;
  read(shard: ShardId, options: ReadOptions): Promise<ReadResult>;
  readByTag(shard: ShardId, query: TagQuery): Promise<ReadResult>;
  readByKey(shard: ShardId, query: KeyQuery): Promise<StoredRecord | undefined>;
  offsetAtTime(shard: ShardId, timestampMs: number): Promise<Offset>;
  trim(shard: ShardId, before: Offset): Promise<void>;
  /**
   * Commits offsets. GENERATION_FENCED for a lower generation than the newest: the engine decides, in the same step as
   * the change. The generation is above 0 only where the engine has groupGenerations.
   */
  commitOffsets(group: string, offsets: readonly GroupOffset[], generation: number): Promise<void>;
  committedOffsets(group: string): Promise<readonly GroupOffset[]>;
  deleteGroup(group: string): Promise<void>;
  /** Returns the ends of shards, in their order; undefined for one that is gone. */
  endsOf(shards: readonly ShardId[]): Promise<readonly (number | undefined)[]>;
  /** Resolves when the engine answers. */
  probe(): Promise<void>;
  /** Says why the engine accepts no writes although it responds, and what to do; undefined if it knows no reason. */
  diagnose?(): Promise<string | undefined>;
  /** Applies retention and lets old tombstones go, in all shards. */
  housekeep(): Promise<void>;
  close(): Promise<void>;
}
