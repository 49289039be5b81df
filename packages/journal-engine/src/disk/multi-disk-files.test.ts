import { expect, it } from '@jest/globals';
import type { DirectoryFiles } from '../segment/segment-file-handles.js';
import { MultiDiskFiles } from './multi-disk-files.js';

it('removes files from the other disks if one disk fails, and reports the failure', async () => {
  const removed: string[] = [];
  const diskWith = (own: string, remove: DirectoryFiles['remove']) => ({
    files: { holds: (name: string) => name === own, remove } as DirectoryFiles,
    state: { failed: false },
  });
  const files = new MultiDiskFiles([
    diskWith('a.log', () => Promise.reject(new Error('EIO'))),
    diskWith('b.log', async (names) => void removed.push(...names)),
  ]);
  await expect(files.remove(['a.log', 'b.log'])).rejects.toThrow('EIO');
  expect(removed).toEqual(['b.log']);
});
