import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { LevelShardStorage } from '../level/level-shard-storage.js';
import { MemoryShardStorage } from '../memory/memory-shard-storage.js';
import { RoutedShardStorage } from '../routed/routed-shard-storage.js';
import type { ShardStorage } from './shard-storage.js';

const directory = mkdtempSync(join(tmpdir(), 'erasure-'));
afterAll(() => rmSync(directory, { recursive: true }));

const REQUEST = { bounds: [0, 1, 2, 4], from: 0, to: 5, standIn: Buffer.from('gone') };
const RECORDS = ['a', 'b', 'c', 'd', 'e'].map((text) => ({ payload: Buffer.from(text) }));
const payloadsIn = async (storage: ShardStorage, shard: string) =>
  (await storage.read(shard)).records.map(({ payload }) => String(payload));

it('replaces records in memory, and keeps their offsets and timestamps', async () => {
  await using storage = new MemoryShardStorage();
  const labelled = RECORDS.map((record, i) => ({ ...record, key: i < 4 ? 'k' : 'other', tags: ['t'] }));
  await storage.append(await storage.createShard('s'), labelled);
  const places = async () => (await storage.read('s')).records.map(({ offset, timestampMs }) => [offset, timestampMs]);
  const before = await places();
  await storage.eraseRecords('s', REQUEST);
  expect(await payloadsIn(storage, 's')).toEqual(['gone', 'b', 'gone', 'gone', 'e']);
  expect(await places()).toEqual(before);
  expect((await storage.readByKey('s', 'k'))?.offset).toBe(1);
  expect((await storage.readByTag('s', { tag: 't' })).records.map(({ offset }) => offset)).toEqual([1, 4]);
});

it('refuses a request that does not fit its part or its shard', async () => {
  await using storage = new MemoryShardStorage();
  await storage.append(await storage.createShard('s'), RECORDS);
  const invalid = { code: 'INVALID_ARGUMENT' };
  for (const wrong of [{ bounds: [0] }, { from: 1 }, { to: 3 }, { to: 6 }, { standIn: Buffer.alloc(0) }])
    await expect(storage.eraseRecords('s', { ...REQUEST, ...wrong })).rejects.toMatchObject(invalid);
  expect(await payloadsIn(storage, 's')).toEqual(['a', 'b', 'c', 'd', 'e']);
  const keyed = RECORDS.map((record) => ({ ...record, key: String(record.payload) }));
  await storage.append(await storage.createShard('keyed', { cleanup: 'compact' }), keyed);
  await expect(storage.eraseRecords('keyed', REQUEST)).rejects.toMatchObject(invalid);
});

it('names the shards of a backend that cannot erase, and erases those of another', async () => {
  const routes = [{ prefix: 'level/', storage: await LevelShardStorage.open({ directory }) }];
  await using storage = new RoutedShardStorage({ fallback: new MemoryShardStorage(), routes });
  for (const shard of ['s', 'level/s']) await storage.append(await storage.createShard(shard), RECORDS);
  expect(await storage.checkErasure(['s', 'level/s'])).toEqual({
    refusals: [{ kind: 'backend', shard: 'level/s' }],
    shards: [{ shard: 's', bytes: 0, fileEnds: [] }],
    delayedNodes: [],
  });
  await expect(storage.eraseRecords('level/s', REQUEST)).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  await storage.eraseRecords('s', REQUEST);
  expect(await payloadsIn(storage, 's')).toEqual(['gone', 'b', 'gone', 'gone', 'e']);
});
