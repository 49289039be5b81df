import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import type { Offset } from '../contract/record.js';
import { describeShardStorage } from '../suite/index.js';
import { MemoryShardStorage } from './memory-shard-storage.js';
import { MemoryShards } from './memory-shards.js';

describeShardStorage('memory', {
  open: async (_directory, clock) => new MemoryShardStorage({ clock }),
  openAt: async (firstOffset, clock) => new MemoryShardStorage({ clock, firstOffset }),
  persistent: false,
  unsupportedCapabilities: ['manyWriters'],
  clock: 'given',
});

const shared = new Map<string, MemoryShards>();

describeShardStorage('shared memory storage', {
  open: async (directory, clock) => {
    const shards = shared.get(directory) ?? new MemoryShards();
    shared.set(directory, shards);
    return new MemoryShardStorage({ clock, shards });
  },
  persistent: false,
  unsupportedCapabilities: [],
  clock: 'given',
  openers: 'many',
});

it('a record that survives compaction does not pin the memory of deleted records', async () => {
  const storage = new MemoryShardStorage({ clock: systemClock });
  const held = async (cleanup: 'compact' | 'keep') => {
    const shard = await storage.createShard(cleanup, { cleanup });
    await storage.append(shard, [
      { key: 'a', payload: Buffer.from('1') },
      { key: 'b', payload: Buffer.from('2') },
    ]);
    const { records } = await storage.read(shard, { from: 0 as Offset, maxRecords: 2, maxBytes: 100 });
    return new Set(records.map(({ payload }) => payload.buffer));
  };
  expect([...(await held('compact'))].map(({ byteLength }) => byteLength)).toEqual([1, 1]);
  expect([...(await held('keep'))].map(({ byteLength }) => byteLength)).toEqual([65_536]); // not shared
  await storage.close();
});
