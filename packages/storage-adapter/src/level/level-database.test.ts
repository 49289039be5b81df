import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import { LevelDatabase } from './level-database.js';

const PUT = { type: 'put', key: Buffer.from('k'), value: Buffer.from('v') } as const;
const { platform } = process;
let directory: string;
const open = () => LevelDatabase.open({ directory, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20 }, systemClock);

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'level-'));
});
afterEach(() => {
  Object.defineProperty(process, 'platform', { value: platform });
  jest.restoreAllMocks();
  fs.rmSync(directory, { recursive: true });
});

it('creates a database again after a power loss in its first open, but never one that has data', async () => {
  const loseFirstManifest = () => {
    fs.writeFileSync(join(directory, 'CURRENT'), 'MANIFEST-000001\n');
    fs.writeFileSync(join(directory, 'MANIFEST-000001'), '');
  };
  loseFirstManifest();
  const database = await open();
  await database.write([PUT], 'durable');
  await database.close();
  loseFirstManifest();
  await expect(open()).rejects.toMatchObject({ code: 'FAILED' });
});

it.each([
  ['darwin', 1],
  ['linux', 0],
])('on %s, a durable write is followed by %d full flush', async (value, flushes) => {
  const database = await open();
  const flush = jest.spyOn(Object.getPrototypeOf(nodeDisk()), 'syncDirectory');
  Object.defineProperty(process, 'platform', { value });
  await database.write([PUT], 'later');
  await database.write([PUT], 'durable');
  await database.close();
  expect(flush).toHaveBeenCalledTimes(flushes);
});
