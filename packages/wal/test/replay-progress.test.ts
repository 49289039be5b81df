import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { Wal } from '../src/index.js';
import { SimDisk } from '../src/testing/index.js';

it('reports each MiB of a replay', async () => {
  const deps = { disk: new SimDisk(createPrng('replay')), clock: systemClock };
  const options = { directory: '/log', name: 'test' };
  const written = await Wal.open(options, deps, () => {});
  for (let i = 0; i < 5; i++) await written.appendDurably(1, [Buffer.alloc(MiB / 2)]);
  await written.close();
  const reports: string[] = [];
  const replayed = await Wal.open(options, { ...deps, onProgress: (text) => reports.push(text) }, () => {});
  await replayed.close();
  expect(reports).toEqual([1, 2].map((count) => `replaying the write-ahead log in /log, ${count} MiB so far`));
});
