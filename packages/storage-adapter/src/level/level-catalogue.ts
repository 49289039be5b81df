import { StorageError } from '../contract/errors.js';
import type { ShardId } from '../contract/record.js';
import { configChange } from '../contract/shard-config.js';
import type { ShardConfig } from '../contract/shard-storage.js';
import type { LevelDatabase } from './level-database.js';
import {
  deletingKey,
  headKey,
  kindRange,
  NEXT_SHARD_KEY,
  shardKey,
  shardOfKey,
  shardOfNumberedKey,
  VERSION_KEY,
} from './level-keys.js';
import { EMPTY_HEAD, type LevelShard } from './level-shard-state.js';
import { decodeHead, decodeNumber, decodeShard, encodeHead, encodeNumber, encodeShard } from './level-values.js';

const VERSION = 1;
const EVERYTHING = { limit: -1, bytesMax: Number.POSITIVE_INFINITY } as const;
const NOTHING = Buffer.alloc(0);

/** The shard catalogue: the name, number and configuration of every shard. */
export class LevelCatalogue {
  readonly #database: LevelDatabase;
  readonly #shards = new Map<ShardId, LevelShard>();
  readonly #firstOffset: number;
  #nextNumber = 1;
  /** The deleted shards whose data remains, by number, each with the offset below which its records are gone. */
  readonly deleting = new Map<number, number>();

  constructor(database: LevelDatabase, firstOffset = 0) {
    this.#database = database;
    this.#firstOffset = firstOffset;
  }

  get shards(): ReadonlyMap<ShardId, LevelShard> {
    return this.#shards;
  }

  get nextNumber(): number {
    return this.#nextNumber;
  }

  /** Loads all shards and interrupted deletions. Rejects with FAILED for an unknown format. */
  async load(): Promise<void> {
    const version = await this.#database.get(VERSION_KEY);
    if (version && decodeNumber(version) !== VERSION) {
      const found = decodeNumber(version);
      throw new StorageError(
        'FAILED',
        `the database has format version ${found}; this version supports only ${VERSION}`,
      );
    }
    if (!version)
      await this.#database.write([{ type: 'put', key: VERSION_KEY, value: encodeNumber(VERSION) }], { sync: true });
    const next = await this.#database.get(NEXT_SHARD_KEY);
    this.#nextNumber = next ? decodeNumber(next) : 1;
    for (const [key, value] of await this.#database.entries(kindRange('S'), EVERYTHING)) {
      const { number, config } = decodeShard(value);
      const head = await this.#database.get(headKey(number));
      // validated before it was stored
      this.#add(shardOfKey(key) as ShardId, { number, config }, head ? decodeHead(head) : EMPTY_HEAD);
    }
    for (const key of await this.#database.keys(kindRange('D'), -1)) this.deleting.set(shardOfNumberedKey(key), 0);
  }

  /** Creates or reconfigures a shard. Must run exclusively in the commit queue. */
  async create(name: ShardId, config: ShardConfig): Promise<void> {
    const existing = this.#shards.get(name);
    if (existing) {
      if (configChange(name, existing.config, config) === 'none') return;
      const value = encodeShard({ number: existing.number, config });
      await this.#database.write([{ type: 'put', key: shardKey(name), value }], { sync: true });
      existing.config = config; // applied by the next retention pass
      return;
    }
    const number = this.#nextNumber;
    const head = { ...EMPTY_HEAD, logStart: this.#firstOffset, end: this.#firstOffset };
    this.#nextNumber = number + 1; // incremented first, because a failed write may still have been applied
    await this.#database.write(
      [
        { type: 'put', key: NEXT_SHARD_KEY, value: encodeNumber(number + 1) }, // numbers are never reused
        { type: 'put', key: shardKey(name), value: encodeShard({ number, config }) },
        { type: 'put', key: headKey(number), value: encodeHead(head) },
      ],
      { sync: true },
    );
    this.#add(name, { number, config }, head);
  }

  /**
   * Deletes a shard. Must run exclusively in the commit queue. One batch removes the name and the group offsets, and
   * marks the shard as deleted. The shard's data is removed afterwards, in steps (level-trimming.ts).
   */
  async delete(shard: LevelShard, offsetKeys: readonly Buffer[]): Promise<void> {
    if (shard.isDeleted) throw new StorageError('SHARD_NOT_FOUND', `shard ${shard.name} was deleted`);
    await this.#database.write(
      [
        ...[shardKey(shard.name), ...offsetKeys].map((key) => ({ type: 'del', key }) as const),
        { type: 'put', key: deletingKey(shard.number), value: NOTHING },
      ],
      { sync: true },
    );
    shard.isDeleted = true;
    this.#shards.delete(shard.name);
    this.deleting.set(shard.number, shard.cleanFrom);
  }

  /** Call it when the records and indexes of a deleted shard are gone. Must run exclusively in the commit queue. */
  async finishDeletion(number: number): Promise<void> {
    await this.#database.write(
      [headKey(number), deletingKey(number)].map((key) => ({ type: 'del', key })),
      { sync: false },
    );
    this.deleting.delete(number);
  }

  #add(name: ShardId, entry: { number: number; config: ShardConfig }, head: LevelShard['head']): void {
    this.#shards.set(name, {
      name,
      ...entry,
      head,
      listeners: new Set(),
      cleanFrom: 0,
      peakBytes: head.payloadBytes,
      isDeleted: false,
    });
  }
}
