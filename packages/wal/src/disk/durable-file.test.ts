import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, jest } from '@jest/globals';
import { writePrivateFileDurably } from './durable-file.js';
import { nodeDisk } from './node-disk.js';

const directory = fs.mkdtempSync(join(tmpdir(), 'durable-'));
const path = join(directory, 'file');
afterAll(() => fs.rmSync(directory, { recursive: true }));

it('syncs the content before the rename, and the directory after it', async () => {
  const steps: string[] = [];
  const record = (step: string) => async () => void steps.push(`${step}: ${fs.existsSync(path)}`);
  jest.spyOn(Object.getPrototypeOf(nodeDisk()), 'syncDirectory').mockImplementationOnce(record('directory'));
  await writePrivateFileDurably(path, async (file) => {
    file.datasync = record('content');
  });
  expect(steps).toEqual(['content: false', 'directory: true']);
});

it('keeps the previous content and no temporary file after a failure', async () => {
  fs.writeFileSync(path, 'old');
  const failing = writePrivateFileDurably(path, (file) => file.writeFile('new').then(() => Promise.reject('failed')));
  await expect(failing).rejects.toBe('failed');
  expect([fs.readdirSync(directory), fs.readFileSync(path, 'utf8')]).toEqual([['file'], 'old']);
});
