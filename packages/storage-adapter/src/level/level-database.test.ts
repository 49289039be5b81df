import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import { Level } from 'level';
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
  await database.write([PUT], { sync: true });
  await database.close();
  loseFirstManifest();
  await expect(open()).rejects.toMatchObject({ code: 'FAILED' });
});

it('deletes the output of an interrupted compaction if it cannot open for lack of space', async () => {
  const tables = () => fs.readdirSync(directory).filter((name) => name.endsWith('.ldb'));
  // Long keys make the records of the manifest span its blocks.
  const keys = Array.from({ length: 30 }, (_, index) => Buffer.alloc(9000, index));
  let database = await open();
  for (const [index, key] of keys.entries()) {
    await database.write([{ ...PUT, key }], { sync: false });
    await (index % 7 === 6 ? database.compact({ gte: Buffer.of(0), lt: key }) : database.flush());
  }
  await database.close();
  const live = tables();
  fs.writeFileSync(join(directory, '009999.ldb'), 'unfinished');
  let found: string[] = [];
  const { open: openLevel } = Level.prototype;
  jest.spyOn(Level.prototype, 'open').mockImplementation(async function (this: Level, ...args) {
    found = tables();
    if (found.includes('009999.ldb')) throw new Error('IO error: No space left on device');
    await openLevel.apply(this, args);
  });
  database = await open();
  expect([found, await database.getMany(keys)]).toEqual([live, keys.map(() => PUT.value)]);
  await database.close();
});

it.each([
  ['darwin', 1],
  ['linux', 0],
])('on %s, a durable write is followed by %d full flush', async (value, flushes) => {
  const database = await open();
  const flush = jest.spyOn(Object.getPrototypeOf(nodeDisk()), 'syncDirectory');
  Object.defineProperty(process, 'platform', { value });
  await database.write([PUT], { sync: false });
  await database.write([PUT], { sync: true });
  await database.close();
  expect(flush).toHaveBeenCalledTimes(flushes);
});

(platform === 'linux' ? describe : describe.skip).each([1, 100_000])('a write of %d bytes', (bytes) => {
  const put = { ...PUT, value: Buffer.alloc(bytes) };

  it('asks the kernel to sync if it is durable', async () => {
    const database = await open();
    // LevelDB's next log accepts writes, but the kernel refuses to sync it.
    fs.symlinkSync('/dev/null', join(directory, '000004.log'));
    await database.flush();
    await database.write([put], { sync: false });
    await expect(database.write([put], { sync: true })).rejects.toMatchObject({
      message: expect.stringContaining('000004.log: Invalid argument'),
    });
    await database.close();
  });

  it('is stored while the directory lease is held, and not once it is lost', async () => {
    const stats = Object.assign(fs.statfsSync(directory), { type: 0x6969 }); // NFS
    jest.spyOn(fs.promises, 'statfs').mockResolvedValue(stats);
    const database = await open();
    const overdueMs = systemClock.now() + 60_000; // the write must wait for a renewal
    const now = jest.spyOn(systemClock, 'now').mockReturnValue(overdueMs);
    await database.write([put], { sync: true });
    const lease = fs.readdirSync(directory, { withFileTypes: true }).find((entry) => entry.isDirectory());
    fs.rmSync(join(directory, String(lease?.name)), { recursive: true });
    now.mockReturnValue(systemClock.now() + 60_000);
    const late = { ...put, key: Buffer.from('late') };
    await expect(database.write([late], { sync: true })).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    expect((await database.getMany([put.key, late.key])).map((value) => value?.length)).toEqual([bytes, undefined]);
    await database.close();
  });
});
