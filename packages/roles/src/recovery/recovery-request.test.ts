import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { readOrder, writeOrder } from './recovery-request.js';

it('refuses a data directory whose restore was interrupted by a power failure', async () => {
  const disk = new SimDisk(createPrng('order'));
  await disk.makeDirectory('/data');
  await writeOrder(disk, '/data', 'restoring');
  disk.crash();
  await expect(readOrder(disk, '/data')).rejects.toThrow('was restored in part only');
});
