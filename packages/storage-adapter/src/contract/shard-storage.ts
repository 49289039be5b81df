// The storage contract. The public methods validate arguments, and drivers implement the protected ones.
//
// Every driver guarantees the following, as verified by the conformance suite:
//   - An acknowledged append is as durable as `capabilities.durability` states.
//   - Offsets increase. Batches are atomic, and concurrent appends do not interleave.
//   - Readers never see a record that could still be lost.
//   - A shard's appends resolve in offset order.
//   - If an accepted append fails transiently, the appends queued behind it fail too, so that retries preserve the
//     order. This covers all appends accepted before the caller learned of the failure. Appends with a producer or
//     `ifEnd` are exempt.
//   - The log start and log end never decrease.
//   - Once claim() or fence() has resolved, a storage instance with a lower epoch can no longer write. All records that
//     this instance has acknowledged are readable. A named claim fences only claims with the same name.
//   - An append with `ifEnd` is stored at exactly that offset, or has no effect.
//   - A follower receives each record once, in offset order.
//   - Once an offset commit has resolved, a lower generation can no longer change the group's offsets.

import {
  assertEpoch,
  findProblem,
  findProducerProblem,
  isCount,
  isName,
  noName,
  noOffset,
  parseOffset,
  parseShardId,
  SHARD_NAME,
  STORAGE_LIMITS,
} from './argument-validation.js';
import type { Capabilities } from './capabilities.js';
import { StorageError } from './errors.js';
import type { AppendListener, EndListener, ReadOptions, ReadResult } from './read-types.js';
import type { AppendRecord, Offset, Producer, ShardId, StoredRecord } from './record.js';
import { assertConfig, type ShardConfig } from './shard-config.js';
import { type FollowHandler, type FollowListener, ShardTailer, toFollowHandler } from './shard-tailer.js';
import type { WriterClaim } from './writer-fencing-rules.js';

export { STORAGE_LIMITS } from './argument-validation.js';
export type { EndListener, ReadOptions, ReadResult } from './read-types.js';
export type { ShardConfig, ShardDurability } from './shard-config.js';

export interface ShardDescription {
  readonly shard: ShardId;
  readonly config: ShardConfig;
  /** The oldest readable offset. */
  readonly logStart: Offset;
  /** The log end: the next offset to be assigned. All earlier records are committed and readable. */
  readonly end: Offset;
}

export interface AppendOptions {
  readonly producer?: Producer;
  /**
   * Appends only if the log end is still this offset. Otherwise the append fails with END_MOVED and has no effect. The
   * log end includes appends in flight, even those that fail later. A producer's retry returns the original result.
   */
  readonly ifEnd?: Offset;
  /**
   * `reclaim` marks a small record that is needed to delete other records. Redis accepts it even when it is out of
   * memory.
   */
  readonly priority?: 'reclaim' | undefined;
}

export interface AppendResult {
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
}

export interface KeyQuery {
  readonly key: string;
}

export interface TagQuery extends ReadOptions {
  readonly tag: string;
}

export interface GroupOffset {
  readonly shard: ShardId;
  readonly offset: Offset;
}

export interface GroupCommitOptions {
  /**
   * Fences earlier consumers of the group: each new consumer commits with a higher generation. A non-negative integer;
   * default 0.
   */
  readonly generation?: number;
}

export type StorageState = 'open' | 'closing' | 'closed';

/** The default for ShardConfig.tombstoneMs, which explains the value. */
export const TOMBSTONE_MS = 24 * 60 * 60 * 1000;

/** The concurrency for drivers that read each group's offsets separately. */
const GROUPS_READ_TOGETHER = 256;

interface OwnClaim {
  readonly onFenced: (error: StorageError) => void;
  /** The error with which this claim was fenced. It is permanent, because epochs only increase. */
  fence: StorageError | undefined;
}

export abstract class ShardStorage implements AsyncDisposable {
  abstract readonly capabilities: Capabilities;
  #state: StorageState = 'open';
  #claim: OwnClaim | undefined;
  #appendObserver: ((shard: ShardId, appended: Promise<unknown>) => void) | undefined;

  get state(): StorageState {
    return this.#state;
  }

  /**
   * Claims the storage with an epoch that is unique to this process. Rejects with CLAIM_FENCED if a higher epoch was
   * already claimed. If a higher epoch is claimed later, `onFenced` is called once, before the first fenced write
   * rejects; it must not throw. A storage without a claim neither fences nor is fenced.
   *   an epoch      makes this process the exclusive writer, and fences all lower epochs, including named ones
   *   a WriterClaim makes it one of several concurrent writers, and fences lower epochs of the same name
   */
  async claim(claim: number | WriterClaim, onFenced: (error: StorageError) => void = () => {}): Promise<void> {
    this.#assertOpen();
    if (typeof claim === 'number') {
      assertEpoch(claim);
      await this._claim(claim);
    } else {
      this.#assertWriter(claim);
      await this._claimAs(claim);
    }
    this.#claim = { onFenced, fence: undefined };
  }

  /**
   * Fences the lower epochs of another writer, as if that writer had made this claim itself. Does nothing if a higher
   * epoch was already claimed. This storage's own claim is unchanged.
   */
  async fence(claim: WriterClaim): Promise<void> {
    this.#assertWriter(claim);
    await this.#write(() => this._fence(claim));
  }

  #assertWriter({ writer, epoch }: WriterClaim): void {
    if (!SHARD_NAME.test(writer))
      throw new StorageError(
        'INVALID_ARGUMENT',
        `"${writer}" is not a valid writer name: the rules for shard names apply`,
      );
    assertEpoch(epoch);
    if (!this.capabilities.manyWriters) throw unsupported('multiple concurrent writers');
  }

  /**
   * Creates a shard. An existing shard adopts the given retention and tombstone settings, which also apply to its
   * existing records. Rejects with SHARD_EXISTS if its cleanup policy differs.
   */
  async createShard(name: string, config: ShardConfig): Promise<ShardId> {
    this.#assertOpen();
    const shard = parseShardId(name);
    assertConfig(config);
    if (config.cleanup === 'compact' && !this.capabilities.compaction) throw unsupported('compaction');
    await this.#write(() => this._createShard(shard, this.#supportedConfig(config)));
    return shard;
  }

  /** Returns the configuration adjusted to this driver's capabilities; see ShardDurability. */
  #supportedConfig(config: ShardConfig): ShardConfig {
    const { durability, ...rest } = config;
    if (durability === undefined || durability.kind === 'strict') return rest;
    if (this.capabilities.durability === 'memory') return rest;
    const { memoryShards = false, relaxedShards = false } = this.capabilities;
    if (durability.kind === 'memory' && !memoryShards) throw unsupported('shards that are kept in memory only');
    return durability.kind === 'memory' || relaxedShards ? config : rest;
  }

  async deleteShard(shard: ShardId): Promise<void> {
    await this.#write(() => this._deleteShard(shard));
  }

  /** Returns the sorted names of the shards with the prefix. */
  async listShards(prefix = ''): Promise<ShardId[]> {
    this.#assertOpen();
    return await this._listShards(prefix);
  }

  async describeShard(shard: ShardId): Promise<ShardDescription> {
    this.#assertOpen();
    return await this._describeShard(shard);
  }

  /** Appends the records atomically. Appends resolve in offset order, once they are durable. */
  append(shard: ShardId, records: readonly AppendRecord[], options: AppendOptions = {}): Promise<AppendResult> {
    if (this.#state !== 'open') return Promise.reject(closed());
    const claim = this.#claim;
    const problem =
      claim?.fence ??
      findProblem(records) ??
      findProducerProblem(options.producer, records.length) ??
      this.#findEndProblem(options.ifEnd);
    if (problem) return Promise.reject(problem);
    const appended = this._append(shard, records, options);
    // This handler is attached first, so `onFenced` is called before the caller sees the rejection.
    if (claim) appended.catch((error: unknown) => noticeFence(claim, error));
    this.#appendObserver?.(shard, appended);
    return appended;
  }

  /** Passes each valid append to the observer, for monitoring. Replaces the previous observer. */
  observeAppends(observer: (shard: ShardId, appended: Promise<unknown>) => void): void {
    this.#appendObserver = observer;
  }

  #findEndProblem(ifEnd: Offset | undefined): StorageError | undefined {
    if (ifEnd === undefined) return undefined;
    if (!isCount(ifEnd)) return noOffset(ifEnd);
    const { manyWriters, conditionalAppend } = this.capabilities;
    return manyWriters || conditionalAppend ? undefined : unsupported('appends that depend on the end of the shard');
  }

  /** Reads records from an offset. Rejects with OFFSET_OUT_OF_RANGE below the log start or above the log end. */
  async read(shard: ShardId, options: ReadOptions): Promise<ReadResult> {
    this.#assertOpen();
    return await this._read(shard, { ...options, ...readable(options) });
  }

  /** Returns the first offset appended at or after the time, or the log end if there is none. */
  async offsetAtTime(shard: ShardId, timestampMs: number): Promise<Offset> {
    this.#assertOpen();
    if (Number.isNaN(timestampMs)) throw new StorageError('INVALID_ARGUMENT', 'NaN is not a valid time');
    // Record timestamps are non-negative whole milliseconds.
    const wholeMs = Math.min(Math.max(0, Math.ceil(timestampMs)), Number.MAX_SAFE_INTEGER);
    return await this._offsetAtTime(shard, wholeMs);
  }

  /** Returns the latest record with a key. */
  async readByKey(shard: ShardId, query: KeyQuery): Promise<StoredRecord | undefined> {
    this.#assertOpen();
    if (!this.capabilities.readByKey) throw unsupported('readByKey');
    return await this._readByKey(shard, query);
  }

  /** Reads the records with a tag, starting at an offset. */
  async readByTag(shard: ShardId, query: TagQuery): Promise<ReadResult> {
    this.#assertOpen();
    if (!this.capabilities.readByTag) throw unsupported('readByTag');
    return await this._readByTag(shard, { ...query, ...readable(query) });
  }

  /** Calls the listener whenever the log end advances. Returns an unsubscribe function. */
  onEnd(shard: ShardId, listener: EndListener): () => void {
    this.#assertOpen();
    return this._onEnd(shard, listener);
  }

  /**
   * Like onEnd(), but a driver may also pass new records to the listener, which saves a read. It may omit any of them,
   * so the listener must read what it has not received. Returns an unsubscribe function.
   */
  watch(shard: ShardId, listener: AppendListener): () => void {
    this.#assertOpen();
    return this._watch(shard, listener);
  }

  /** Delivers existing and future records from an offset. Returns a function that stops following. */
  follow(shard: ShardId, from: Offset, listener: FollowHandler | FollowListener): () => void {
    this.#assertOpen();
    return this._follow(shard, parseOffset(from), toFollowHandler(listener));
  }

  /** Deletes the records before an offset. The log start advances immediately. */
  async trim(shard: ShardId, before: Offset): Promise<void> {
    parseOffset(before);
    await this.#write(() => this._trim(shard, before));
  }

  /**
   * Commits a consumer group's offsets. The last commit wins, and offsets may decrease. A commit without offsets just
   * takes over the group. After that, only this generation or a later one can change the group's offsets. Rejects with
   * GENERATION_FENCED if the generation is outdated.
   */
  async commitOffsets(
    group: string,
    offsets: readonly GroupOffset[],
    { generation = 0 }: GroupCommitOptions = {},
  ): Promise<void> {
    assertGroup(group);
    for (const { offset } of offsets) parseOffset(offset);
    if (!isCount(generation))
      throw new StorageError(
        'INVALID_ARGUMENT',
        `generation is ${generation}: expected a whole number from 0 to 2^53 - 1`,
      );
    if (generation > 0 && !this.capabilities.groupGenerations) throw unsupported('generations of groups');
    await this.#write(async () => {
      if (offsets.length > 0 || generation > 0) await this._commitOffsets(group, offsets, generation);
    });
  }

  /** Returns a group's committed offsets for all shards. */
  async committedOffsets(group: string): Promise<readonly GroupOffset[]> {
    this.#assertOpen();
    assertGroup(group);
    return await this._committedOffsets(group);
  }

  /** Returns the committed offsets of several groups, in order. Drivers may batch the reads. */
  async committedOffsetsOf(groups: readonly string[]): Promise<readonly (readonly GroupOffset[])[]> {
    this.#assertOpen();
    for (const group of groups) assertGroup(group);
    return groups.length === 0 ? [] : await this._committedOffsetsOf(groups);
  }

  /** Deletes a group's offsets and generation. */
  async deleteGroup(group: string): Promise<void> {
    assertGroup(group);
    await this.#write(() => this._deleteGroup(group));
  }

  /** Finishes accepted operations and rejects new ones. Idempotent. */
  async close(): Promise<void> {
    if (this.#state !== 'open') return;
    this.#state = 'closing';
    try {
      await this._close();
    } finally {
      this.#state = 'closed';
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #assertOpen(): void {
    if (this.#state !== 'open') throw closed();
  }

  async #write(act: () => Promise<void>): Promise<void> {
    this.#assertOpen();
    const claim = this.#claim;
    if (claim?.fence) throw claim.fence;
    try {
      await act();
    } catch (error) {
      if (claim) noticeFence(claim, error);
      throw error;
    }
  }

  /** Lets a driver report that it detected fencing outside a write. `refusal` is a CLAIM_FENCED error. */
  protected fenced(refusal: StorageError): void {
    if (this.#claim) noticeFence(this.#claim, refusal);
  }

  /** By default, a driver's data is private to its process, so there is nothing to fence. */
  protected async _claim(_epoch: number): Promise<void> {}

  /** Used only if the driver has capabilities.manyWriters. The same applies to _fence(). */
  protected async _claimAs(_claim: WriterClaim): Promise<void> {
    throw unsupported('multiple concurrent writers');
  }

  protected async _fence(_claim: WriterClaim): Promise<void> {
    throw unsupported('multiple concurrent writers');
  }

  protected _watch(shard: ShardId, listener: AppendListener): () => void {
    return this._onEnd(shard, listener.onEnd);
  }

  protected _follow(shard: ShardId, from: Offset, listener: FollowHandler | FollowListener): () => void {
    const follower = new ShardTailer(this, { shard, from }, toFollowHandler(listener));
    follower.start();
    return () => follower.end();
  }

  protected abstract _createShard(shard: ShardId, config: ShardConfig): Promise<void>;
  protected abstract _deleteShard(shard: ShardId): Promise<void>;
  protected abstract _listShards(prefix: string): Promise<ShardId[]>;
  protected abstract _describeShard(shard: ShardId): Promise<ShardDescription>;
  protected abstract _append(
    shard: ShardId,
    records: readonly AppendRecord[],
    options: AppendOptions,
  ): Promise<AppendResult>;
  protected abstract _read(shard: ShardId, options: ReadOptions): Promise<ReadResult>;
  protected abstract _offsetAtTime(shard: ShardId, timestampMs: number): Promise<Offset>;
  protected abstract _readByKey(shard: ShardId, query: KeyQuery): Promise<StoredRecord | undefined>;
  protected abstract _readByTag(shard: ShardId, query: TagQuery): Promise<ReadResult>;
  protected abstract _onEnd(shard: ShardId, listener: EndListener): () => void;
  protected abstract _trim(shard: ShardId, before: Offset): Promise<void>;
  protected abstract _commitOffsets(group: string, offsets: readonly GroupOffset[], generation: number): Promise<void>;
  protected abstract _committedOffsets(group: string): Promise<readonly GroupOffset[]>;
  protected async _committedOffsetsOf(groups: readonly string[]): Promise<readonly (readonly GroupOffset[])[]> {
    const found: (readonly GroupOffset[])[] = [];
    for (let i = 0; i < groups.length; i += GROUPS_READ_TOGETHER) {
      const some = groups.slice(i, i + GROUPS_READ_TOGETHER);
      found.push(...(await Promise.all(some.map((group) => this._committedOffsets(group)))));
    }
    return found;
  }

  protected abstract _deleteGroup(group: string): Promise<void>;
  protected abstract _close(): Promise<void>;
}

function assertGroup(group: string): void {
  const { groupBytesMax } = STORAGE_LIMITS;
  if (!isName(group, groupBytesMax)) throw noName('the name of a group', groupBytesMax);
}

/** Validates a read and rounds its limits to integers for the backends. The limits may be infinite. */
function readable({ from, maxRecords, maxBytes }: ReadOptions): ReadOptions {
  parseOffset(from);
  if (!(maxRecords >= 1) || !(maxBytes >= 1))
    throw new StorageError('INVALID_ARGUMENT', 'a read must request at least one record and one byte');
  return { from, maxRecords: Math.floor(maxRecords), maxBytes: Math.ceil(maxBytes) };
}

function noticeFence(claim: OwnClaim, error: unknown): void {
  if (claim.fence || !(error instanceof StorageError) || error.code !== 'CLAIM_FENCED') return;
  claim.fence = error;
  claim.onFenced(error);
}

const closed = () => new StorageError('CLOSED', 'the storage is closed');
const unsupported = (capability: string) =>
  new StorageError('NOT_SUPPORTED', `this driver does not support ${capability}`);
