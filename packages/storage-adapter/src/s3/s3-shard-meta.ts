// A shard's metadata as a chain of immutable versions. A conditional write of the next version arbitrates between
// processes. Version numbers keep increasing even if a shard is deleted and recreated. The number of the version that
// created a shard is the shard's incarnation. It is part of the keys of the shard's log.

import type { Clock } from '@robustmq/stdx/clock';
import { isOver, LONG_AGO, later, type Moment, momentOf } from '@robustmq/stdx/dual-clock-timestamp';
import { shardNotFound } from '../contract/errors.js';
import type { Offset, ShardId } from '../contract/record.js';
import type { ShardConfig } from '../contract/shard-storage.js';
import type { S3Bucket } from './s3-bucket-client.js';
import { descending, numberOf, type S3Keys } from './s3-keys.js';
import type { S3WriterFencing } from './s3-writer-fencing.js';

/** The JSON content of a version. */
export interface ShardMeta {
  readonly state: 'live' | 'deleted';
  readonly incarnation: number;
  readonly config: ShardConfig;
  readonly logStart: Offset;
  /** The offset of the log's first object. Absent if it is 0. */
  readonly firstOffset?: Offset;
  /** The highest claimed epoch. Lower epochs cannot write further versions. 0 or absent without a claim. */
  readonly claimed?: number;
}

export interface MetaVersion {
  readonly version: number;
  readonly meta: ShardMeta;
}

/** The metadata cache TTL. It can take this long to notice that another process has deleted the shard. */
const FRESH_MS = 2_000;
/**
 * How long a process may follow a chain from its cached position. Within this time, the next version or object cannot
 * have been deleted. After this time, the process must find the latest version or object with a listing.
 */
export const TRUST_MS = 600_000;
/**
 * The minimum age at which an object may be deleted. Otherwise a process with an old cached position could find the key
 * free and use it again.
 */
export const REMOVABLE_AFTER_MS = 3_600_000;

export interface ShardMetaDeps {
  readonly bucket: S3Bucket;
  readonly keys: S3Keys;
  readonly clock: Clock;
  readonly claim: S3WriterFencing;
}

export class ShardMetaChain {
  readonly #bucket: S3Bucket;
  readonly #keys: S3Keys;
  readonly #shard: ShardId;
  readonly #clock: Clock;
  readonly #claim: S3WriterFencing;
  #newest: MetaVersion | undefined;
  #readAt = LONG_AGO;

  constructor(shard: ShardId, deps: ShardMetaDeps) {
    this.#shard = shard;
    this.#bucket = deps.bucket;
    this.#keys = deps.keys;
    this.#clock = deps.clock;
    this.#claim = deps.claim;
  }

  /** Returns the shard's current or recently cached metadata. Rejects with SHARD_NOT_FOUND. */
  async live(): Promise<ShardMeta> {
    const isOld = isOver(later(this.#readAt, FRESH_MS), this.#clock);
    const found = isOld ? await this.newest() : this.#newest;
    if (found?.meta.state !== 'live') throw shardNotFound(this.#shard);
    return found.meta;
  }

  /** Returns the latest version, or undefined if the name was never used. */
  async newest(): Promise<MetaVersion | undefined> {
    const asked = momentOf(this.#clock);
    const known = isOver(later(this.#readAt, TRUST_MS), this.#clock) ? undefined : this.#newest;
    let found = known ?? (await this.#listed());
    while (found !== undefined) {
      const next = await this.#read(found.version + 1);
      if (next === undefined) break;
      found = next;
    }
    this.#remember(found, asked);
    return found;
  }

  /**
   * Writes the result of `change` as the next version, and retries on a conflict. Writes nothing if `change` returns
   * undefined. Rejects with CLAIM_FENCED.
   */
  async update(change: (newest: MetaVersion | undefined, version: number) => ShardMeta | undefined): Promise<void> {
    for (;;) {
      const newest = await this.newest();
      const claimed = newest?.meta.claimed ?? 0;
      this.#claim.compare(claimed);
      const version = (newest?.version ?? 0) + 1;
      const changed = change(newest, version);
      if (changed === undefined) return;
      const meta = { ...changed, claimed: Math.max(claimed, this.#claim.epoch) };
      const outcome = await this.#bucket.putIfAbsent(this.#key(version), Buffer.from(JSON.stringify(meta)));
      if (outcome === 'taken') continue;
      this.#remember({ version, meta }, momentOf(this.#clock));
      return;
    }
  }

  /** Deletes the versions that no process can still consider the latest. */
  async removeOld(beforeMs: number): Promise<void> {
    const [, ...older] = await this.#bucket.list(this.#keys.metas(this.#shard));
    const old = older.filter(({ modifiedMs }) => modifiedMs < beforeMs);
    await this.#bucket.delete(old.map(({ key }) => key));
  }

  async #listed(): Promise<MetaVersion | undefined> {
    const [first] = await this.#bucket.list(this.#keys.metas(this.#shard), { max: 1 });
    return first === undefined ? undefined : await this.#read(numberOf(first.key));
  }

  async #read(version: number): Promise<MetaVersion | undefined> {
    const bytes = await this.#bucket.get(this.#key(version));
    return bytes && { version, meta: JSON.parse(bytes.toString()) as ShardMeta }; // written by update()
  }

  #remember(found: MetaVersion | undefined, at: Moment): void {
    this.#newest = found;
    this.#readAt = at;
  }

  #key(version: number): string {
    return `${this.#keys.metas(this.#shard)}${descending(version)}`;
  }
}
