import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { DirectoryFiles } from './segment-file-handles.js';

async function openFiles(openFilesMax = 2) {
  const disk = new SimDisk(createPrng('segment syncs'));
  await disk.makeDirectory('/segments');
  const files = await DirectoryFiles.open(disk, '/segments', { openFilesMax, syncFailed: () => {} });
  return { disk, files };
}

const turns = async () => {
  for (let i = 0; i < 100; i++) await Promise.resolve();
};

it('fails every sync after one has failed', async () => {
  const { disk, files } = await openFiles();
  await files.write('1-1.log', [Buffer.from('a')], 0);
  disk.failNext('datasync', { code: 'EIO', pages: 'dropped' });
  await expect(files.syncAll()).rejects.toMatchObject({ code: 'EIO' });
  await expect(files.syncAll()).rejects.toMatchObject({ code: 'EIO' });
});

it('waits for a sync that another caller has started', async () => {
  const { disk, files } = await openFiles();
  await files.write('1-1.log', [Buffer.from('a')], 0);
  let release = () => {};
  const gate = new Promise<void>((resolve) => {
    release = resolve;
  });
  disk.before = ({ kind }) => (kind === 'datasync' ? gate : undefined);
  const first = files.syncAll();
  await turns();
  let isDurable = false;
  const second = files.syncAll().then(() => {
    isDurable = true;
  });
  await turns();
  expect(isDurable).toBe(false);
  release();
  await Promise.all([first, second]);
});

it('syncs a file before it closes it to open another one', async () => {
  const { disk, files } = await openFiles(1);
  const synced: string[] = [];
  disk.before = ({ kind, path }) => {
    if (kind === 'datasync') synced.push(path);
  };
  await files.write('1-1.log', [Buffer.from('a')], 0);
  await files.write('2-1.log', [Buffer.from('b')], 0);
  await files.syncAll();
  expect(synced.sort()).toEqual(['/segments/1-1.log', '/segments/2-1.log']);
});
