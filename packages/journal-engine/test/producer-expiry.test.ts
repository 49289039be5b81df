import { expect, it } from '@jest/globals';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { SimulatedJournal, texts } from './simulated-journal.js';

const WILL = 'mqtt/default/will/lamp/1/2';
const once = async (storage: ShardStorage, id: string) =>
  (await storage.append('s', texts('off'), { producer: { id, epoch: 0, sequence: 0 } })).firstOffset;

it('forgets a stored will after an hour of appends, but not while idle, and no other producer', async () => {
  const simulated = new SimulatedJournal();
  let journal = await simulated.start();
  await journal.storage.createShard('s');
  const retry = async () => [await once(journal.storage, WILL), await once(journal.storage, 'billing')];
  await retry();
  await journal.close();
  journal = await simulated.start();
  const pass = async (rounds: number, shard: 'idle' | 'growing') => {
    for (let round = 0; round < rounds; round++) {
      if (shard === 'growing') await journal.storage.append('s', texts('on'));
      simulated.clock.standStill('10m');
      await journal.runMaintenance();
    }
  };
  await pass(20, 'idle');
  await pass(5, 'growing');
  expect(await retry()).toEqual([0, 1]);
  await pass(1, 'growing');
  expect(await retry()).toEqual([8, 1]);
});

it('counts producer tables neither toward the size limit nor toward the segment size', async () => {
  const simulated = new SimulatedJournal({ walFileBytes: 1 << 20 });
  let journal = await simulated.start();
  await journal.storage.createShard('s', { retentionBytes: 200_000 });
  for (const letter of 'ab') await once(journal.storage, letter.repeat(40_000));
  for (let start = 0; start < 4; start++) {
    await journal.close();
    journal = await simulated.start();
    for (let n = 0; n < 5; n++) await journal.storage.append('s', texts('on'));
    await journal.runMaintenance();
  }
  expect(await journal.storage.describeShard('s')).toMatchObject({ logStart: 0, end: 22 });
  await journal.close();
  expect(await simulated.files('log')).toHaveLength(5);
});
