import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { parseOffset } from '../contract/argument-validation.js';
import { describeShardStorage } from '../suite/index.js';
import { LevelShardStorage } from './level-shard-storage.js';

describeShardStorage('level', {
  open: (directory, clock) => LevelShardStorage.open({ directory }, { clock }),
  persistent: true,
  unsupportedCapabilities: ['manyWriters'],
  clock: 'given',
});

it('starts a new shard at firstOffset', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'level-'));
  const firstOffset = parseOffset(2 ** 50);
  try {
    for (const start of [0, 1]) {
      await using storage = await LevelShardStorage.open({ directory }, { clock: systemClock, firstOffset });
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      expect((await storage.append(shard, [{ payload: Buffer.from('a') }])).firstOffset).toBe(firstOffset + start);
    }
  } finally {
    await rm(directory, { recursive: true });
  }
});
