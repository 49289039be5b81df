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

it('does not keep a replaced file open for a read that began during the rename', async () => {
  const disk = new SimDisk(createPrng('segment files'));
  await disk.makeDirectory('/segments');
  const files = await DirectoryFiles.open(disk, '/segments', { openFilesMax: 2, syncFailed: () => {} });
  await files.write('1-1.log', [Buffer.from('old')], 0);
  await files.write('1-1.tmp', [Buffer.from('merged')], 0);
  disk.before = async ({ kind }) => {
    if (kind === 'rename') expect(await files.size('1-1.log')).toBe(3);
  };
  await files.move('1-1.tmp', '1-1.log');
  expect(await files.size('1-1.log')).toBe(6);
});
