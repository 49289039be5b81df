import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { Disk, DiskFile } from '@robustmq/wal';
import { DiskMonitor } from './disk-monitor.js';

async function monitored(idleRatio = 1) {
  const clock = new ManualClock();
  const disk = { syncMs: 0, open: async () => ({ datasync: () => pause(clock, disk.syncMs) }) as DiskFile };
  const monitor = new DiskMonitor(disk as unknown as Disk, ['/data', '/data/second'], {
    clock,
    idleMs: () => clock.now() * idleRatio,
  });
  const file = await monitor.disk.open('/data/second/wal/1', 'read-write');
  const sync = async (syncMs: number, waitMs = syncMs) => {
    disk.syncMs = syncMs;
    void file.datasync();
    await clock.advanceAndSettle(waitMs);
  };
  return { clock, monitor, sync };
}

it('names a stalled disk until its write completes', async () => {
  const { clock, monitor, sync } = await monitored();
  await sync(20_000, 6_000);
  expect(monitor.check()).toMatchObject({ detail: expect.stringMatching(/second is stalled: .* for 6 s/) });
  expect([monitor.isStalled('/data/meta'), monitor.isStalled('/data/second')]).toEqual([false, true]);
  await clock.advanceAndSettle(14_000);
  expect(monitor.check()).toEqual({ ok: true });
});

it('does not blame the disk for a busy event loop', async () => {
  const { monitor, sync } = await monitored(0.1);
  for (let n = 0; n < 5; n++) await sync(2_000);
  expect(monitor.check()).toEqual({ ok: true });
});

it('names a disk whose syncs stay slow, but not one with syncs of 400 ms', async () => {
  const { monitor, sync } = await monitored();
  for (const syncMs of [400, 400, 400, 400, 400, 400, 2_000]) await sync(syncMs);
  expect(monitor.check()).toEqual({ ok: true });
  await sync(2_000);
  expect(monitor.check()).toMatchObject({ degraded: true, detail: expect.stringContaining('a sync takes 2.0 s') });
  await sync(5);
  expect(monitor.check()).toEqual({ ok: true });
});
