// Builds a new database from the intact parts of a damaged one.
//
// Any entry may be missing, or may have an earlier value again. So the entries that follow from the records are derived
// anew: heads, indexes and the next shard number. Otherwise, an offset or a shard number could be assigned twice.

import { mkdir, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MiB } from '@robustmq/stdx/byte-size';
import { systemClock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import { copyIntactLevelFiles, isLevelLocked } from '@robustmq/wal/internal';
import type { Level } from 'level';
import { check } from '../contract/argument-validation.js';
import { invalidArgument } from '../contract/errors.js';
import { SALVAGED_GROUP } from '../contract/salvaged-group.js';
import { LevelCatalogue } from './level-catalogue.js';
import {
  heldByAnother,
  LevelDatabase,
  type LevelEntry,
  type LevelOperation,
  loadLevel,
  storageErrorOf,
} from './level-database.js';
import {
  groupKey,
  headKey,
  INDEX_RANGES,
  type KeyRange,
  keyAfter,
  kindRange,
  NEXT_SHARD_KEY,
  newestKey,
  offsetOfRecordKey,
  recordRange,
  shardKey,
  shardOfGroupKey,
  shardOfNumberedKey,
  tagKey,
} from './level-keys.js';
import { resolveLevelStorageOptions } from './level-options.js';
import type { LevelShard } from './level-shard-state.js';
import {
  decodeOffset,
  decodeRecord,
  encodeHead,
  encodeNewest,
  encodeNumber,
  encodeOffset,
  encodeShard,
} from './level-values.js';

export interface LevelSalvageOptions {
  /** The directory of the damaged database. */
  readonly directory: string;
  /** The directory of the new database. It must not exist, and its disk needs twice the size of the database. */
  readonly target: string;
}

export interface LevelSalvageResult {
  /** The size of the damaged parts that were left out. A missing file is not counted. */
  readonly damagedBytes: number;
  /** The number of shards whose name and configuration were in a damaged part. Each is kept as `salvaged/NUMBER`. */
  readonly lostShards: number;
}

const PAGE = { limit: 1024, bytesMax: 4 * MiB } as const;
const ALL_KEYS: KeyRange = { gte: Buffer.of(0), lt: Buffer.of(0xff) };
const NOTHING = Buffer.alloc(0);

export async function salvage(options: LevelSalvageOptions): Promise<LevelSalvageResult> {
  const { directory, target } = check.object('options', options);
  check.nonEmptyString('directory', directory);
  check.nonEmptyString('target', target);
  const what = `the database in ${directory} cannot be salvaged`;
  try {
    const levelClass = await loadLevel();
    const lock = await nodeDisk().lock(await realpath(directory));
    try {
      if (await isLevelLocked(directory, levelClass)) throw heldByAnother(what);
      return await build({ directory, target }, levelClass);
    } finally {
      await lock.release();
    }
  } catch (error) {
    throw storageErrorOf(error, what);
  }
}

async function build(
  { directory, target }: LevelSalvageOptions,
  levelClass: typeof Level,
): Promise<LevelSalvageResult> {
  await mkdir(target, { mode: 0o750 }).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'EEXIST' ? invalidArgument(`target ${target} exists: name a new directory`) : error;
  });
  try {
    const damagedBytes = await copyIntactLevelFiles(directory, target);
    // The type of `level` omits this method. It converts the logs to tables, and lists all tables in a new manifest.
    await (levelClass as typeof Level & { repair(directory: string): Promise<void> }).repair(target);
    await rm(join(target, 'lost'), { recursive: true, force: true }); // where it moves the converted logs
    const database = await LevelDatabase.open(resolveLevelStorageOptions({ directory: target }), systemClock);
    try {
      // The tables are now all in level 0, in which a lookup trusts the order of the file numbers.
      await database.compact(ALL_KEYS);
      return { damagedBytes, lostShards: await restoreInvariants(database) };
    } finally {
      await database.close();
    }
  } catch (error) {
    await rm(target, { recursive: true, force: true });
    throw error;
  }
}

/** Returns the number of shards that have records but no name. */
async function restoreInvariants(database: LevelDatabase): Promise<number> {
  const lostShards = await nameLostShards(database);
  const catalogue = new LevelCatalogue(database);
  await catalogue.load();
  const committed = new Map<string, number>();
  for await (const page of pagesOf(database, kindRange('G')))
    for (const [key, value] of page) {
      const shard = shardOfGroupKey(key);
      committed.set(shard, Math.max(committed.get(shard) ?? 0, decodeOffset(value)));
    }
  for (const shard of catalogue.shards.values()) await restoreShard(database, shard, committed.get(shard.name) ?? 0);
  return lostShards;
}

/** Their retention is lost too, so they keep every record until someone deletes them. */
async function nameLostShards(database: LevelDatabase): Promise<number> {
  const catalogue = new LevelCatalogue(database);
  await catalogue.load();
  const known = new Set([...catalogue.deleting.keys(), ...Array.from(catalogue.shards.values(), (one) => one.number)]);
  const nameless = new Set<number>();
  for (const range of [kindRange('H'), kindRange('R'), ...INDEX_RANGES])
    for await (const number of shardsIn(database, range)) if (!known.has(number)) nameless.add(number);
  const next = [...known, ...nameless].reduce((high, number) => Math.max(high, number + 1), catalogue.nextNumber);
  const names = Array.from(nameless, (number) =>
    put(shardKey(`salvaged/${number}`), encodeShard({ number, config: { cleanup: 'keep' } })),
  );
  await database.write([put(NEXT_SHARD_KEY, encodeNumber(next)), ...names], { sync: true });
  return nameless.size;
}

async function restoreShard(
  database: LevelDatabase,
  { name, number, head }: LevelShard,
  committed: number,
): Promise<void> {
  let { end, lastTimestampMs } = head;
  let payloadBytes = 0;
  for await (const page of pagesOf(database, recordRange(number, 0, Number.MAX_SAFE_INTEGER))) {
    const operations: LevelOperation[] = [];
    for (const [at, value] of page) {
      const { offset, timestampMs, key, tags, payload } = decodeRecord(offsetOfRecordKey(at), value);
      if (offset >= end) lastTimestampMs = timestampMs;
      end = Math.max(end, offset + 1);
      payloadBytes += payload.length;
      for (const tag of tags) operations.push(put(tagKey(number, tag, offset), NOTHING));
      if (key !== undefined)
        operations.push(put(newestKey(number, key), encodeNewest({ offset, payloadBytes: payload.length, tags })));
    }
    if (operations.length > 0) await database.write(operations, { sync: true });
  }
  const restored = { ...head, end: Math.max(end, committed), lastTimestampMs, payloadBytes };
  const mark = put(groupKey(SALVAGED_GROUP, name), encodeOffset(head.logStart));
  await database.write([put(headKey(number), encodeHead(restored)), mark], { sync: true });
}

function put(key: Buffer, value: Buffer): LevelOperation {
  return { type: 'put', key, value };
}

async function* pagesOf(database: LevelDatabase, { gte, lt }: KeyRange): AsyncGenerator<readonly LevelEntry[]> {
  for (let from = gte; ; ) {
    const page = await database.entries({ gte: from, lt }, PAGE);
    const last = page.at(-1);
    if (last === undefined) return;
    yield page;
    from = keyAfter(last[0]);
  }
}

/** Lists the shard numbers in a range of one kind of key. */
async function* shardsIn(database: LevelDatabase, { gte, lt }: KeyRange): AsyncGenerator<number> {
  for (let from = gte; ; ) {
    const [key] = await database.keys({ gte: from, lt }, 1);
    if (key === undefined) return;
    const number = shardOfNumberedKey(key);
    yield number;
    from = Buffer.concat([key.subarray(0, 1), encodeNumber(number + 1)]);
  }
}
