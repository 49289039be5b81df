import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { readRequest, writeRequest } from './recovery-request.js';

it('rejects a data directory whose restore was interrupted by a power failure', async () => {
  const disk = new SimDisk(createPrng('order'));
  await disk.makeDirectory('/data');
  await writeRequest(disk, '/data', 'restoring');
  disk.crash();
  await expect(readRequest(disk, '/data')).rejects.toThrow('is incomplete, because');
});
