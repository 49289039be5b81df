import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { DirectoryFiles } from './segment-file-handles.js';

it('tolerates the concurrent removal of a file', async () => {
  const disk = new SimDisk(createPrng('segment files'));
  await disk.makeDirectory('/segments');
  const files = await DirectoryFiles.open(disk, '/segments', { openFilesMax: 2, syncFailed: () => {} });
  await files.write('1-1.log', [Buffer.from('a')], 0);
  await Promise.all([files.remove(['1-1.log']), files.remove(['1-1.log'])]);
  expect(await files.list()).toEqual([]);
});
