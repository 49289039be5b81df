// The interface of an external backend. ExternalShardStorage turns it into a driver by adding queueing, retries,
// tailing and periodic retention.

import type { Durability } from '../contract/capabilities.js';
import { StorageError } from '../contract/errors.js';
import type { AppendRecord, Offset, Producer, ShardId, StoredRecord } from '../contract/record.js';
import type {
  AppendResult,
  DeleteShardOptions,
  GroupOffset,
  KeyQuery,
  ReadOptions,
  ReadResult,
  ShardConfig,
  ShardDescription,
  TagQuery,
} from '../contract/shard-storage.js';
import type { WriterClaim } from '../contract/writer-fencing-rules.js';

export interface GroupedAppend {
  readonly records: readonly AppendRecord[];
  readonly producer: Producer | undefined;
  readonly ifEnd: Offset | undefined;
  /** See AppendOptions. */
  readonly priority?: 'reclaim' | undefined;
}

/** A shard's progress as seen by one writer. */
export interface ShardProgress {
  readonly end: number;
  /** The sequence of the writer's last attempt, or 0 if there was none. */
  readonly sequence: number;
}

/**
 * Identifies one group of appends from one storage instance. The backend applies an attempt at most once, and rejects
 * it if a later attempt was already applied.
 */
export interface Attempt {
  readonly writer: string;
  readonly sequence: number;
}

/**
 * Returns the error for an append to a backend that has fewer records than expected. Such an append could reuse the
 * offset of a lost record. It is retried until the rollback is confirmed.
 */
export function behindExpected(engine: string, shard: ShardId): StorageError {
  return new StorageError('UNAVAILABLE', `${engine} lacks records of shard ${shard} that it had confirmed`);
}

/** For backends whose data can roll back while a process is connected (rollback-detector.ts). */
export interface RollbackSupport {
  /** Returns each shard's progress in order, or undefined for a missing shard. */
  progressOf(shards: readonly ShardId[], writer: string): Promise<readonly (ShardProgress | undefined)[]>;
  /** Raises a shard's log end to at least this offset, leaving a gap. */
  advanceEnd(shard: ShardId, end: number): Promise<void>;
}

/**
 * Returns the error for a stale attempt. No caller waits for such an attempt, because a writer sends a group only after
 * the previous one is settled.
 */
export function lateAttempt({ sequence }: Attempt): StorageError {
  return new StorageError(
    'FAILED',
    `group ${sequence} of appends was rejected, because a later group was already applied`,
  );
}

export type AppendOutcome =
  | { readonly kind: 'appended'; readonly result: AppendResult }
  | { readonly kind: 'refused'; readonly error: StorageError };

/** Fencing for concurrent writers. The backend checks the claim atomically with each change. */
export interface ManyWriters {
  /**
   * Claims a name with an epoch. Once it resolves, lower epochs of that name can no longer write. Rejects with
   * CLAIM_FENCED.
   */
  claimAs(claim: WriterClaim): Promise<void>;
  /**
   * Fences another writer's epochs below this one, without changing this instance's claim. Rejects with CLAIM_FENCED.
   */
  fence(claim: WriterClaim): Promise<void>;
}

/**
 * The backend of a driver. Every method rejects with a StorageError: UNAVAILABLE if it had no effect and can be
 * retried, or UNKNOWN_OUTCOME if the response was lost.
 */
export interface ExternalEngine {
  /** The backend's name for messages, such as `redis`. */
  readonly name: string;
  /** The durability of an acknowledged append, derived from the backend's settings at startup. */
  readonly durability: Durability;
  readonly groupGenerations: boolean;
  /** Undefined for a backend that supports only one writer at a time. */
  readonly manyWriters?: ManyWriters | undefined;
  readonly rollbacks?: RollbackSupport | undefined;
  /**
   * Claims an epoch. Once it resolves, lower epochs can no longer write, because the backend checks the epoch
   * atomically with each change. Rejects with CLAIM_FENCED.
   */
  claim(epoch: number): Promise<void>;
  /** With `keepExisting`, an existing shard keeps its configuration. That check is atomic with the creation. */
  createShard(shard: ShardId, config: ShardConfig, options?: { readonly keepExisting?: boolean }): Promise<void>;
  deleteShard(shard: ShardId, options: DeleteShardOptions): Promise<void>;
  /** Returns a value that differs between successive shards of one name, or undefined for a missing shard. */
  incarnationOf(shard: ShardId): Promise<string | undefined>;
  listShards(prefix: string): Promise<ShardId[]>;
  describeShard(shard: ShardId): Promise<ShardDescription>;
  /**
   * Appends a group atomically, and returns one outcome per append, in order. `expected` is the progress that the
   * backend acknowledged earlier. A backend with RollbackSupport rejects the attempt if its own progress is behind
   * `expected`.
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
   * Commits offsets, atomically rejecting a stale generation with GENERATION_FENCED. The generation is 0 unless the
   * backend has groupGenerations.
   */
  commitOffsets(group: string, offsets: readonly GroupOffset[], generation: number): Promise<void>;
  committedOffsets(group: string): Promise<readonly GroupOffset[]>;
  /** Reads many groups in one request. Results are in input order. Default: a request per group. */
  committedOffsetsOf?(groups: readonly string[]): Promise<readonly (readonly GroupOffset[])[]>;
  deleteGroup(group: string): Promise<void>;
  /** Returns each shard's log end in order, or undefined for a missing shard. */
  endsOf(shards: readonly ShardId[]): Promise<readonly (number | undefined)[]>;
  /** Resolves when the backend responds. */
  probe(): Promise<void>;
  /** Explains why a responsive backend accepts no writes, and what to do. Undefined if no reason is known. */
  diagnose?(): Promise<string | undefined>;
  /** Applies retention and deletes expired tombstones in all shards. Records do not age beyond `trustedUntilMs`. */
  housekeep(trustedUntilMs: number): Promise<void>;
  /** Deletes the single-use producers (producer-expiry.ts) of a broker's shard whose record is below the offset. */
  expireProducers?(shard: ShardId, below: number): Promise<void>;
  close(): Promise<void>;
}
