// The contract through which the broker stores records. Public methods validate; drivers perform.
//
// Every driver keeps these rules, and the suite proves them:
//   - A resolved append survives what `capabilities.durability` says.
//   - Offsets rise. A batch is appended whole or not at all, and concurrent appends do not interleave.
//   - A reader never sees a record that may still be lost.
//   - Appends to a shard resolve in the order of their offsets.
//   - An append that was accepted and fails for now takes those with it that were accepted behind it until its caller
//     heard of that: whoever appends them again does so in their order. One with a producer or `ifEnd` stands by
//     itself.
//   - logStart and end never go down.
//   - When claim() or fence() has resolved, a storage that claimed a lower epoch writes nothing any more, and
//     everything it acknowledged can be read. One under a name is about storages that claimed under that name, and
//     about no others.
//   - An append with `ifEnd` is the first behind that end, or nothing was done.
//   - Who follows a shard gets each record once, in the order of offsets.
//   - When a commit of a group's offsets has resolved, a lower generation does not change them any more.
import type { Capabilities } from './capabilities.js';
import { StorageError } from './errors.js';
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
} from './legal-arguments.js';
import type { EndListener, ReadOptions, ReadResult } from './reading.js';
import type { AppendRecord, Offset, Producer, ShardId, StoredRecord } from './record.js';
import { assertConfig, type ShardConfig } from './shard-config.js';
import { type FollowListener, ShardFollower } from './shard-follower.js';
import type { WriterClaim } from './writer-claim.js';

export { STORAGE_LIMITS } from './legal-arguments.js';
export type { EndListener, ReadOptions, ReadResult } from './reading.js';
export type { ShardConfig, ShardDurability } from './shard-config.js';

export interface ShardDescription {
  readonly shard: ShardId;
  readonly config: ShardConfig;
  /** The oldest offset that can be read. */
  readonly logStart: Offset;
  /** The offset the next record will get; everything below is committed and readable. */
  readonly end: Offset;
}

export interface AppendOptions {
  readonly producer?: Producer;
  /**
   * Appends only if nothing was appended since the shard ended here; otherwise END_MOVED, and nothing was done. Appends
   * that are under way count, also when they fail later. A repetition by the same producer is answered as the first
   * time.
   */
  readonly ifEnd?: Offset;
  /**
   * `reclaim`: a small record without which other records cannot be deleted. Redis accepts it even when it is out of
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
   * Consumers of a group follow each other, and each commits with a generation of its own, higher than those before. A
   * whole number from 0 up; 0 unless given.
   */
  readonly generation?: number;
}

export type StorageState = 'open' | 'closing' | 'closed';

/** How long a compacted shard keeps tombstones unless it sets tombstoneMs; the reason is there. */
export const TOMBSTONE_MS = 24 * 60 * 60 * 1000;

/** Enough to keep a driver busy that reads the offsets of each group by themselves. */
const GROUPS_READ_TOGETHER = 256;

interface OwnClaim {
  readonly onFenced: (error: StorageError) => void;
  /** Why nothing is written under the claim any more. The error stays: epochs only rise. */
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
   * From now on this storage writes as the holder of an epoch, which no other process has. CLAIM_FENCED when a higher
   * one was claimed before. When one is claimed later, `onFenced` is called once, before the caller hears whose write
   * was refused for it; it must not throw. A storage without a claim is neither fenced nor fences.
   *   an epoch      makes this process the one writer: everybody who claimed a lower one is fenced, also under a name
   *   a WriterClaim makes it one of several that write side by side: lower epochs of the same writer are fenced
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
   * Fences lower epochs of another writer, as that writer's next claim would; nothing is left to do when a higher one
   * was claimed already. This storage goes on as whoever it is.
   */
  async fence(claim: WriterClaim): Promise<void> {
    this.#assertWriter(claim);
    await this.#write(() => this._fence(claim));
  }

  #assertWriter({ writer, epoch }: WriterClaim): void {
    if (!SHARD_NAME.test(writer))
      throw new StorageError(
        'INVALID_ARGUMENT',
        `"${writer}" is no name of a writer: it is written like that of a shard`,
      );
    assertEpoch(epoch);
    if (!this.capabilities.manyWriters) throw unsupported('several writers side by side');
  }

  /**
   * Creates the shard. One that exists with the same cleanup takes over the retention and tombstone times given here,
   * which hold for what it has already; another cleanup is SHARD_EXISTS.
   */
  async createShard(name: string, config: ShardConfig): Promise<ShardId> {
    this.#assertOpen();
    const shard = parseShardId(name);
    assertConfig(config);
    if (config.cleanup === 'compact' && !this.capabilities.compaction) throw unsupported('compaction');
    await this.#write(() => this._createShard(shard, this.#kept(config)));
    return shard;
  }

  /** Returns the configuration as this driver can keep it; the rules are at ShardDurability. */
  #kept(config: ShardConfig): ShardConfig {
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

  /** Returns the names that begin with the prefix, sorted. */
  async listShards(prefix = ''): Promise<ShardId[]> {
    this.#assertOpen();
    return await this._listShards(prefix);
  }

  async describeShard(shard: ShardId): Promise<ShardDescription> {
    this.#assertOpen();
    return await this._describeShard(shard);
  }

  /** Appends all records or none. Resolves when they can no longer be lost, in the order of offsets. */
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
    if (claim) appended.catch((error: unknown) => noticeFence(claim, error)); // before the caller hears it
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
    return this.capabilities.manyWriters ? undefined : unsupported('appends that depend on the end of the shard');
  }

  /** Reads records from an offset on. OFFSET_OUT_OF_RANGE below logStart or above end. */
  async read(shard: ShardId, options: ReadOptions): Promise<ReadResult> {
    this.#assertOpen();
    return await this._read(shard, { ...options, ...readable(options) });
  }

  /** Returns the first offset whose record was appended at or after the time; the end when there is none. */
  async offsetAtTime(shard: ShardId, timestampMs: number): Promise<Offset> {
    this.#assertOpen();
    if (Number.isNaN(timestampMs)) throw new StorageError('INVALID_ARGUMENT', 'NaN is no time');
    // Records have whole milliseconds, from 0 on.
    const wholeMs = Math.min(Math.max(0, Math.ceil(timestampMs)), Number.MAX_SAFE_INTEGER);
    return await this._offsetAtTime(shard, wholeMs);
  }

  /** Returns the newest record of a key. */
  async readByKey(shard: ShardId, query: KeyQuery): Promise<StoredRecord | undefined> {
    this.#assertOpen();
    if (!this.capabilities.readByKey) throw unsupported('readByKey');
    return await this._readByKey(shard, query);
  }

  /** Reads the records that carry a tag, from an offset on. */
  async readByTag(shard: ShardId, query: TagQuery): Promise<ReadResult> {
    this.#assertOpen();
    if (!this.capabilities.readByTag) throw unsupported('readByTag');
    return await this._readByTag(shard, { ...query, ...readable(query) });
  }

  /** Tells when the shard grows, until the returned function is called. */
  onEnd(shard: ShardId, listener: EndListener): () => void {
    this.#assertOpen();
    return this._onEnd(shard, listener);
  }

  /** Hands out the records from an offset on, and those that come, until the returned function is called. */
  follow(shard: ShardId, from: Offset, listener: FollowListener): () => void {
    this.#assertOpen();
    return this._follow(shard, parseOffset(from), listener);
  }

  /** Lets the records before an offset go: logStart moves up to it at once. */
  async trim(shard: ShardId, before: Offset): Promise<void> {
    parseOffset(before);
    await this.#write(() => this._trim(shard, before));
  }

  /**
   * Remembers how far a group of consumers has come. Later calls win; offsets may go back. One of no offsets takes the
   * group over: what committedOffsets() says after it stays until this generation, or a later one, changes it.
   * GENERATION_FENCED.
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
        `generation is ${generation}: a whole number from 0 to 2^53 - 1 is legal`,
      );
    if (generation > 0 && !this.capabilities.groupGenerations) throw unsupported('generations of groups');
    await this.#write(async () => {
      if (offsets.length > 0 || generation > 0) await this._commitOffsets(group, offsets, generation);
    });
  }

  /** Returns what was committed for a group, for all its shards. */
  async committedOffsets(group: string): Promise<readonly GroupOffset[]> {
    this.#assertOpen();
    assertGroup(group);
    return await this._committedOffsets(group);
  }

  /** Does what `committedOffsets()` does for many groups, in their order: a driver may read them together. */
  async committedOffsetsOf(groups: readonly string[]): Promise<readonly (readonly GroupOffset[])[]> {
    this.#assertOpen();
    for (const group of groups) assertGroup(group);
    return groups.length === 0 ? [] : await this._committedOffsetsOf(groups);
  }

  /** Forgets the offsets of a group, and its generation. */
  async deleteGroup(group: string): Promise<void> {
    assertGroup(group);
    await this.#write(() => this._deleteGroup(group));
  }

  /** Finishes what was accepted, refuses what comes after. Idempotent. */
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

  /**
   * Called by a driver that finds out between two writes that its holder may not write any more. `refusal` is
   * CLAIM_FENCED.
   */
  protected fenced(refusal: StorageError): void {
    if (this.#claim) noticeFence(this.#claim, refusal);
  }

  /** Other processes do not reach the data of a plain driver, so there is nobody to fence. */
  protected async _claim(_epoch: number): Promise<void> {}

  /** Called where capabilities.manyWriters says so, as _fence() and `ifEnd` are. */
  protected async _claimAs(_claim: WriterClaim): Promise<void> {
    throw unsupported('several writers side by side');
  }

  protected async _fence(_claim: WriterClaim): Promise<void> {
    throw unsupported('several writers side by side');
  }

  protected _follow(shard: ShardId, from: Offset, listener: FollowListener): () => void {
    const follower = new ShardFollower(this, { shard, from }, listener);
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

/** Returns the bounds of a read in whole numbers, which engines count in; they may be infinite. */
function readable({ from, maxRecords, maxBytes }: ReadOptions): ReadOptions {
  parseOffset(from);
  if (!(maxRecords >= 1) || !(maxBytes >= 1))
    throw new StorageError('INVALID_ARGUMENT', 'a read asks for at least one record and one byte');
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
