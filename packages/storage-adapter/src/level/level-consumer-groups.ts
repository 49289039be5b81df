// Stores the offsets and highest generation of each consumer group. Generations are compared in memory, because only
// this process writes the database. Every commit writes the generation again, because the earlier commit that raised
// the generation may have failed.

import { assertGeneration } from '../contract/conflict-errors.js';
import type { ShardId } from '../contract/record.js';
import type { GroupOffset } from '../contract/shard-storage.js';
import type { LevelCommitQueue } from './level-commit-queue.js';
import type { LevelDatabase, LevelOperation } from './level-database.js';
import { generationKey, groupKey, groupOfGenerationKey, groupRange, kindRange, shardOfGroupKey } from './level-keys.js';
import { decodeOffset, encodeOffset } from './level-values.js';

const ALL = { limit: -1, bytesMax: Number.POSITIVE_INFINITY };

export class LevelConsumerGroups {
  readonly #database: LevelDatabase;
  readonly #queue: LevelCommitQueue;
  readonly #generations: Map<string, number>;

  constructor(database: LevelDatabase, queue: LevelCommitQueue, generations: Map<string, number>) {
    this.#database = database;
    this.#queue = queue;
    this.#generations = generations;
  }

  static async load(database: LevelDatabase): Promise<Map<string, number>> {
    const entries = await database.entries(kindRange('F'), ALL);
    return new Map(entries.map(([key, value]) => [groupOfGenerationKey(key), decodeOffset(value)]));
  }

  async commit(group: string, offsets: readonly GroupOffset[], generation: number): Promise<void> {
    assertGeneration(group, generation, this.#generations.get(group) ?? 0);
    const operations: LevelOperation[] = offsets.map(({ shard, offset }) => ({
      type: 'put',
      key: groupKey(group, shard),
      value: encodeOffset(offset),
    }));
    if (generation > 0) {
      this.#generations.set(group, generation);
      operations.push({ type: 'put', key: generationKey(group), value: encodeOffset(generation) });
    }
    await this.#queue.write(operations);
  }

  async committed(group: string): Promise<readonly GroupOffset[]> {
    const entries = await this.#database.entries(groupRange(group), ALL);
    return entries.map(([key, value]) => ({
      shard: shardOfGroupKey(key) as ShardId, // validated before it was stored
      offset: decodeOffset(value),
    }));
  }

  /** Returns the keys of all groups' offsets for a shard. */
  async keysOf(shard: ShardId): Promise<Buffer[]> {
    return (await this.#database.keys(kindRange('G'), -1)).filter((key) => shardOfGroupKey(key) === shard);
  }

  async delete(group: string): Promise<void> {
    const generation = this.#generations.get(group);
    // Forget the generation now, before the deletion runs. Commits that arrive from now on are queued behind the
    // deletion and must not see the old generation.
    this.#generations.delete(group);
    try {
      await this.#queue.runExclusive(async () => {
        const keys = [generationKey(group), ...(await this.#database.keys(groupRange(group), -1))];
        await this.#database.write(
          keys.map((key) => ({ type: 'del', key })),
          { sync: true },
        );
      });
    } catch (error) {
      if (generation !== undefined && !this.#generations.has(group)) this.#generations.set(group, generation);
      throw error;
    }
  }
}
