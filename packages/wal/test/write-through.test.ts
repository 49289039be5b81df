// On Linux, the log mixes writes that sync by themselves with writes that need a sync.

import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import type { DiskFile } from '../src/index.js';
import { SimDisk } from '../src/testing/index.js';
import { LogUnderFaults } from './log-under-faults.js';

class WriteThroughDisk extends SimDisk {
  override async open(path: string, mode: 'read' | 'read-write'): Promise<DiskFile> {
    const file = await super.open(path, mode);
    const writeThrough = async (parts: readonly Uint8Array[], position: number) => {
      await file.write(parts, position);
      await file.datasync();
    };
    return Object.assign(file, { writeThrough });
  }
}

it.each([1, 2, 3])('keeps each acknowledged frame through a power failure, with seed %i', async (seed) => {
  const prng = createPrng(seed);
  const log = new LogUnderFaults(new WriteThroughDisk(prng.fork('disk')), prng.fork('log'));
  await log.open();
  for (let frames = 1; frames <= 30; frames++) {
    await log.append(1);
    expect(log.acknowledged).toBe(frames);
    log.disk.crash();
    await log.open(); // throws if an acknowledged frame is missing
  }
});
