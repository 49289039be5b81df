import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { createMetrics } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { registerBackupMetric } from '../node/metrics.js';
import { BackupMonitor } from './backup-monitor.js';
import { BACKUP_KEYS, type BackupStatus, writeBackupStatus } from './backup-status.js';

const MAX_AGE_MS = 60_000;
const clock = new ManualClock();
const recent = clock.wallTime() - MAX_AGE_MS;
const old = recent - 1;
const success = (createdMs: number) => ({ name: 'n', location: '/b', createdMs, finishedMs: createdMs + 1, bytes: 1 });
const succeeded = (atMs: number): BackupStatus => ({ attempt: { atMs }, success: success(atMs) });
const failed = (atMs: number): BackupStatus => ({ attempt: { atMs, error: 'disk full' } });

it.each<[string, BackupStatus, string | undefined]>([
  ['a recent backup', succeeded(recent), undefined],
  ['an old backup', succeeded(old), 'overdue'],
  ['a failure after a recent backup', { ...succeeded(recent), ...failed(recent) }, 'failed'],
  ['an old failure after a backup', { ...succeeded(old), ...failed(old) }, 'failed'],
  ['a failed first attempt', failed(recent), 'failed'],
  ['an abandoned first attempt', failed(old), undefined],
  [
    'a recent restore of an old backup',
    { ...succeeded(old), success: { ...success(old), restoredMs: recent } },
    undefined,
  ],
  ['no backup since a restore', { ...succeeded(old), success: { ...success(old), restoredMs: old } }, 'overdue'],
])('classifies %s, and reports no problem if the maximum age is 0', async (_, status, problem) => {
  const meta = createMemoryMeta({ clock });
  await writeBackupStatus(meta, status);
  expect((await new BackupMonitor(MAX_AGE_MS, { meta, clock }).report())?.problem).toBe(problem);
  expect(await new BackupMonitor(0, { meta, clock }).report()).not.toHaveProperty('problem');
});

it('reports no backup if the status is missing or malformed', async () => {
  const meta = createMemoryMeta({ clock });
  const monitor = new BackupMonitor(MAX_AGE_MS, { meta, clock });
  expect(await monitor.report()).toEqual({});
  await meta.put(BACKUP_KEYS.last, Buffer.from('{'));
  expect(await monitor.report()).toEqual({});
});

it('exposes a new backup at the next scrape, and retains it while the metadata is unavailable', async () => {
  const meta = createMemoryMeta({ clock }).connect();
  const metrics = createMetrics();
  registerBackupMetric(metrics, { cluster: { backups: new BackupMonitor(MAX_AGE_MS, { meta, clock }) } });
  const scrape = async () => /^backup_last_success_timestamp_seconds (.*)$/m.exec(await metrics.expose())?.[1];
  expect(await scrape()).toBe('0');
  await writeBackupStatus(meta, succeeded(1_700_000_000_500));
  expect(await scrape()).toBe('1700000000.5');
  await meta.close();
  expect(await scrape()).toBe('1700000000.5');
  expect(await new BackupMonitor(MAX_AGE_MS, { meta, clock }).report()).toBeUndefined();
});

it('makes a shutdown wait for a running backup, but only briefly', async () => {
  const clock = new ManualClock();
  const monitor = new BackupMonitor(0, { meta: createMemoryMeta({ clock }), clock });
  monitor.track(new Promise(() => {}));
  monitor.track(Promise.reject(new Error('another backup is running')));
  let isDrained = false;
  void monitor.drain().then(() => {
    isDrained = true;
  });
  await clock.advanceAndSettle('2s');
  expect(isDrained).toBe(false);
  await clock.advanceAndSettle('1s');
  expect(isDrained).toBe(true);
});
