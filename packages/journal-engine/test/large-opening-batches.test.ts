// Tests segments whose opening batch, which lists the producers of the shard, exceeds the segment size.

import { expect, it } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const turns = async () => {
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
};

it('does not close a segment while its opening batch is in flight', async () => {
  const simulated = new SimulatedJournal({ segmentBytes: 256 });
  const { storage } = await simulated.start();
  const shard = parseShardId('s');
  await storage.createShard(shard, { cleanup: 'keep' });
  const append = (sequence: number) =>
    storage.append(shard, texts(`${sequence}`), { producer: { id: 'p'.repeat(250), epoch: 1, sequence } });
  await append(0);
  await turns();
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  simulated.disk.before = async ({ kind }) => {
    if (kind === 'datasync') await released;
  };
  for (let again = 0; again < 4; again++) {
    expect(await append(0)).toMatchObject({ firstOffset: 0 }); // it opens a segment, but has no records for it
    await turns();
  }
  release();
  expect(await append(1)).toMatchObject({ firstOffset: 1 });
  expect(await readAll(await simulated.killAndStart(), shard)).toEqual(['0:0', '1:1']);
});
