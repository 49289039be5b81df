import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import { openLevelDatabase } from './level-database.js';
import { MetaStateMachine } from './persistent-state-machine.js';

let directory: string;

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'meta-level-'));
});
afterEach(() => {
  jest.restoreAllMocks();
  fs.rmSync(directory, { recursive: true });
});

it('creates the database again after a power loss in its first open, but never one that has data', async () => {
  const loseFirstManifest = () => {
    fs.writeFileSync(join(directory, 'CURRENT'), 'MANIFEST-000001\n');
    fs.writeFileSync(join(directory, 'MANIFEST-000001'), '');
  };
  loseFirstManifest();
  fs.writeFileSync(join(directory, '000003.log'), '');
  const db = await openLevelDatabase(directory);
  await db.batch([{ type: 'put', key: 'key', value: Buffer.from('value') }], { sync: true });
  await db.close();
  loseFirstManifest();
  await expect(openLevelDatabase(directory)).rejects.toMatchObject({ code: 'DAMAGED' });
});

(process.platform === 'linux' ? describe : describe.skip)('the state in LevelDB', () => {
  it('is synced by the kernel', async () => {
    const db = await openLevelDatabase(directory);
    // LevelDB's next log accepts writes, but the kernel refuses to sync it.
    fs.symlinkSync('/dev/null', join(directory, '000004.log'));
    await db.compactRange?.('~', '~');
    await db.batch([{ type: 'del', key: 'unsynced' }]);
    await expect(MetaStateMachine.open(db, new ManualClock())).rejects.toMatchObject({
      message: expect.stringContaining('000004.log: Invalid argument'),
    });
    await db.close();
  });

  it.each([1, 100_000])('takes %d bytes while the directory lease is held, and not once it is lost', async (bytes) => {
    const stats = Object.assign(fs.statfsSync(directory), { type: 0x6969 }); // NFS
    jest.spyOn(fs.promises, 'statfs').mockResolvedValue(stats);
    const lock = await nodeDisk().lock(directory);
    const db = await openLevelDatabase(directory);
    const put = (key: string) => db.batch([{ type: 'put', key, value: Buffer.alloc(bytes) }], { sync: true });
    const overdueMs = systemClock.now() + 60_000; // the write must wait for a renewal
    const now = jest.spyOn(systemClock, 'now').mockReturnValue(overdueMs);
    await put('held');
    const lease = fs.readdirSync(directory, { withFileTypes: true }).find((entry) => entry.isDirectory());
    fs.rmSync(join(directory, String(lease?.name)), { recursive: true });
    now.mockReturnValue(systemClock.now() + 60_000);
    for (const write of [() => put('lost'), () => db.clear(), () => db.compactRange?.('', '~')])
      await expect(write()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    expect([(await db.get('held'))?.length, await db.get('lost')]).toEqual([bytes, undefined]);
    await db.close();
    await lock.release();
  });
});
