// Tests real disks that fill up or fail below the file system. Needs root and mount.

import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nodeDisk } from '@robustmq/wal';
import { type RunningJournal, startJournal } from '../src/start-journal.js';
import { readAll, texts } from './simulated-journal.js';

const scratch = mkdtempSync(join(tmpdir(), 'robustmq-disks-'));
const run = (command: string, ...args: string[]) => spawnSync(command, args).status === 0;
const mountPoint = (name: string) => {
  const path = join(scratch, name);
  mkdirSync(path, { recursive: true });
  return path;
};
const memory = (path: string, mebibytes: number) =>
  run('mount', '-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', path);

const canMount = process.getuid?.() === 0 && memory(mountPoint('probe'), 1) && run('umount', join(scratch, 'probe'));
if (!canMount) process.stderr.write('skipped: full and failing disks, because no file system can be mounted here\n');

const mounted: string[] = [];
afterEach(() => {
  for (const path of mounted.splice(0).reverse()) run('umount', '-l', path);
  rmSync(scratch, { recursive: true, force: true });
});

const VALUE = 'x'.repeat(20_000);

/** Appends sequentially until a record is rejected. Tracks the acknowledged records in the format of readAll(). */
async function appendUntilRefused(journal: RunningJournal, acknowledged: string[]): Promise<unknown> {
  const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
  for (;;) {
    const value = `${acknowledged.length}-${VALUE}`;
    try {
      const { firstOffset } = await journal.storage.append(shard, texts(value));
      acknowledged.push(`${firstOffset}:${value}`);
    } catch (error) {
      return error;
    }
  }
}

(canMount ? describe : describe.skip)('on a real disk', () => {
  it('that is full, nothing is lost, reads continue, and appends resume once there is space', async () => {
    const disk = mountPoint('full');
    expect(memory(disk, 48)).toBe(true);
    mounted.push(disk);
    const deps = { disk: nodeDisk(), clock: systemClock, meta: createMemoryMeta({ clock: systemClock }) };
    const options = {
      directory: join(disk, 'data'),
      diskReserveBytes: 0,
      walFileBytes: 1 << 20,
      diskCheckIntervalMs: 50,
    };
    const filler = join(disk, 'filler');
    writeFileSync(filler, Buffer.alloc(24 << 20));
    let journal = await startJournal(options, deps);
    const acknowledged: string[] = [];
    expect(await appendUntilRefused(journal, acknowledged)).toMatchObject({ code: 'DISK_FULL', next: 'later' });
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    expect(acknowledged.length).toBeGreaterThan(100);
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    rmSync(filler);
    for (const before = acknowledged.length; acknowledged.length === before; ) {
      await new Promise((resolve) => systemClock.setTimer(50, () => resolve(undefined)));
      await appendUntilRefused(journal, acknowledged);
    }
    await journal.close();
    // startup writes what the previous instance could not
    expect(run('mount', '-o', 'remount,size=96m', disk)).toBe(true);
    journal = await startJournal(options, deps);
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    await journal.close();
  }, 60_000);

  it('that is full while another has space, nothing is lost, and its shard moves to the other disk', async () => {
    const [small, large] = [mountPoint('small'), mountPoint('large')];
    expect(memory(small, 64) && memory(large, 100)).toBe(true);
    mounted.push(small, large);
    const deps = { disk: nodeDisk(), clock: systemClock, meta: createMemoryMeta({ clock: systemClock }) };
    const sizes = { diskReserveBytes: 8 << 20, walFileBytes: 1 << 20, flushBytes: 1 << 20, diskCheckIntervalMs: 20 };
    let journal = await startJournal({ ...sizes, directory: small }, deps);
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.close();
    journal = await startJournal({ ...sizes, directory: [small, large] }, deps);
    expect(journal.disks.map(({ shards }) => shards)).toEqual([1, 0]);
    const acknowledged: string[] = [];
    // rejected by the disk, or because its shard is moving
    const refusal = await appendUntilRefused(journal, acknowledged);
    expect(refusal).toMatchObject({ next: 'later' });
    await until(() => journal.disks[1]?.shards !== 0, { intervalMs: 20 });
    const before = acknowledged.length;
    await appendUntilRefused(journal, acknowledged);
    expect(acknowledged.length).toBeGreaterThan(before + 1000);
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    await journal.close();
    journal = await startJournal({ ...sizes, directory: [small, large] }, deps);
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    await journal.close();
  }, 60_000);

  it('that fails a sync, nothing more is acknowledged, and acknowledged records survive a restart', async () => {
    const [small, disk] = [mountPoint('small'), mountPoint('failing')];
    const image = join(small, 'image');
    const made = memory(small, 12) && run('truncate', '-s', '64M', image) && run('mkfs.ext4', '-q', '-F', image);
    mounted.push(small);
    if (!made || !run('mount', '-o', 'loop', image, disk)) {
      process.stderr.write('skipped: a failing sync, because no loop device can be mounted here\n');
      return;
    }
    mounted.push(disk);
    const deps = { disk: nodeDisk(), clock: systemClock, meta: createMemoryMeta({ clock: systemClock }) };
    const options = { directory: join(disk, 'data'), diskReserveBytes: 0 };
    const failing = await startJournal(options, deps);
    const acknowledged: string[] = [];
    expect(await appendUntilRefused(failing, acknowledged)).toMatchObject({ code: 'FAILED' });
    expect(await appendUntilRefused(failing, [])).toMatchObject({ code: 'FAILED' }); // the second sync would succeed
    expect(failing.status.kind).toBe('failed');
    await failing.close().catch(() => {});
    // Data that is only in the page cache must not count as stored.
    expect(run('mount', '-o', 'remount,size=96m', small)).toBe(true);
    expect(run('umount', disk)).toBe(true);
    expect(run('mount', '-o', 'loop', image, disk)).toBe(true);
    // This process keeps running, and the file system, read-only by then, still has the locks.
    for (const directory of [options.directory, join(options.directory, 'wal')])
      for (const name of readdirSync(directory)) if (name.startsWith('LOCK')) rmSync(join(directory, name));
    const journal = await startJournal(options, deps);
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    expect((await readAll(journal, shard)).slice(0, acknowledged.length)).toEqual(acknowledged);
    await journal.close();
  }, 60_000);
});
