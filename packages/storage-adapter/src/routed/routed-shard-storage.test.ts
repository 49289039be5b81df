import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { LevelShardStorage, MemoryShardStorage, parseOffset } from '../index.js';
import { describeShardStorage } from '../suite/describe-shard-storage.js';
import { codeOf, record, texts } from '../suite/suite-context.js';
import { RoutedShardStorage } from './routed-shard-storage.js';

const open = async (directory: string, clock: ManualClock): Promise<RoutedShardStorage> =>
  new RoutedShardStorage({
    fallback: await LevelShardStorage.open({ directory: path.join(directory, 'rest') }, { clock }),
    memory: new MemoryShardStorage({ clock, firstOffset: parseOffset(clock.wallTime()) }),
    routes: [
      { prefix: 'a/', storage: await LevelShardStorage.open({ directory: path.join(directory, 'a') }, { clock }) },
    ],
  });

describeShardStorage('several storages as one', {
  persistent: true,
  unsupportedCapabilities: ['manyWriters'],
  clock: 'given',
  open,
});

describe('several storages as one', () => {
  it('route each shard by its rule, and lose memory shards with the process', async () => {
    const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'routed-'));
    const clock = new ManualClock();
    let storage = await open(directory, clock);
    const fleeting = await storage.createShard('fleeting', { cleanup: 'keep', durability: { kind: 'memory' } });
    const kept = await storage.createShard('kept', { cleanup: 'keep' });
    const routed = await storage.createShard('a/routed', { cleanup: 'keep' });
    for (const shard of [fleeting, kept, routed]) await storage.append(shard, [record(shard)]);
    await storage.commitOffsets(
      'g',
      [fleeting, kept, routed].map((shard) => ({ shard, offset: parseOffset(1) })),
    );
    expect((await storage.committedOffsets('g')).map(({ shard }) => shard).sort()).toEqual([
      'a/routed',
      'fleeting',
      'kept',
    ]);
    expect(await storage.listShards()).toEqual(['a/routed', 'fleeting', 'kept']);
    expect((await storage.describeShard(fleeting)).config.durability).toEqual({ kind: 'memory' });
    const elsewhere = storage.createShard('kept', { cleanup: 'keep', durability: { kind: 'memory' } });
    expect(await codeOf(elsewhere)).toBe('SHARD_EXISTS');
    expect(await codeOf(storage.createShard('fleeting', { cleanup: 'keep' }))).toBe('SHARD_EXISTS');
    const { end } = await storage.describeShard(fleeting);
    await storage.close();

    clock.advance(60_000);
    storage = await open(directory, clock);
    expect(await storage.listShards()).toEqual(['a/routed', 'kept']);
    for (const shard of [kept, routed])
      expect(texts((await storage.read(shard, { from: parseOffset(0), maxRecords: 9, maxBytes: 99 })).records)).toEqual(
        [shard],
      );
    await storage.createShard('fleeting', { cleanup: 'keep', durability: { kind: 'memory' } });
    // logStart does not decrease across restarts, so a reader's old offset is reported as deleted, not as in the
    // future.
    expect((await storage.describeShard(fleeting)).logStart).toBeGreaterThan(end);
    await storage.close();
    await fs.rm(directory, { recursive: true });
  });
});
