import { expect, it } from '@jest/globals';
import { GiB, KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { DiskSpaceGuard } from './disk-space-guard.js';

const BALLAST = '/data/ballast';

async function startGuard(disk: SimDisk, clock: ManualClock, reserveBytes = 4 * MiB): Promise<DiskSpaceGuard> {
  await disk.makeDirectory('/data');
  const options = { directory: '/data', reserveBytes, ballastBytes: 2 * MiB, checkMs: 500 };
  const guard = new DiskSpaceGuard(options, { disk, clock, logger: nullLogger });
  await guard.start();
  return guard;
}

/** Consumes free space like another process. */
async function fill(disk: SimDisk, bytes: number): Promise<void> {
  const file = await disk.open('/data/other', 'read-write');
  await file.write([Buffer.alloc(bytes)], await file.size());
  await file.close();
}

it('releases its ballast on a full disk, and reports low space until it is recreated', async () => {
  const [disk, clock] = [new SimDisk(createPrng('disk')), new ManualClock()];
  disk.capacityBytes = 16 * MiB;
  const guard = await startGuard(disk, clock);
  expect(await disk.exists(BALLAST)).toBe(false); // startup does not wait for it
  await clock.advanceAndSettle(500);
  expect(await disk.exists(BALLAST)).toBe(true);

  await fill(disk, 14 * MiB);
  await clock.advanceAndSettle(500);
  expect(await disk.exists(BALLAST)).toBe(false);
  expect(guard).toMatchObject({ space: 'short', freeBytes: 2 * MiB });

  await disk.remove('/data/other');
  await fill(disk, 10 * MiB); // 6 are free: enough beside the ballast, not for both
  await clock.advanceAndSettle(500);
  expect(guard.space).toBe('short');
  await disk.remove('/data/other');
  await clock.advanceAndSettle(1_000);
  expect(guard.space).toBe('enough');
  expect(await disk.exists(BALLAST)).toBe(true);
  await guard.stop();
});

it('reports low space even if the released ballast exceeds the reserve', async () => {
  const [disk, clock] = [new SimDisk(createPrng('disk')), new ManualClock()];
  disk.capacityBytes = 16 * MiB;
  const guard = await startGuard(disk, clock, MiB);
  await clock.advanceAndSettle(500);
  await fill(disk, 14 * MiB);
  await clock.advanceAndSettle(500);
  expect(guard).toMatchObject({ space: 'short', freeBytes: 2 * MiB });
  await guard.stop();
});

it('frees space before anything is opened on a full disk', async () => {
  const [disk, clock] = [new SimDisk(createPrng('disk')), new ManualClock()];
  const first = await startGuard(disk, clock);
  await clock.advanceAndSettle(500);
  await first.stop();
  disk.capacityBytes = disk.usedBytes;
  const options = { directory: '/data', reserveBytes: 4 * MiB, ballastBytes: 2 * MiB, checkMs: 500 };
  await new DiskSpaceGuard(options, { disk, clock, logger: nullLogger }).freeSpaceForStartup();
  expect(await disk.freeBytes()).toBe(2 * MiB);
});

it('reuses the ballast of a previous run, and works without one', async () => {
  const [disk, clock] = [new SimDisk(createPrng('disk')), new ManualClock()];
  const first = await startGuard(disk, clock);
  await clock.advanceAndSettle(500);
  await first.stop();
  disk.capacityBytes = disk.usedBytes + 100 * KiB;
  const second = await startGuard(disk, clock);
  expect(await disk.exists(BALLAST)).toBe(false);
  expect(second.space).toBe('short');

  disk.capacityBytes = Number.POSITIVE_INFINITY;
  disk.failNext('write', { code: 'EIO' });
  await clock.advanceAndSettle(500);
  expect(await disk.exists(BALLAST)).toBe(false);
  expect(second.space).toBe('enough');
  await clock.advanceAndSettle(500);
  expect(await disk.exists(BALLAST)).toBe(true);
  await second.stop();
});

it('checks less often while the disk cannot fill up before the next check', async () => {
  const [disk, clock] = [new SimDisk(createPrng('disk')), new ManualClock()];
  let looks = 0;
  let freeBytes = 100 * GiB;
  disk.freeBytes = async () => {
    looks++;
    return freeBytes;
  };
  const guard = await startGuard(disk, clock);
  await clock.advanceAndSettle(2_000);
  looks = 0;
  for (let i = 0; i < 20; i++) await clock.advanceAndSettle(500);
  expect(looks).toBe(5);
  freeBytes = GiB;
  await clock.advanceAndSettle(2_000);
  looks = 0;
  for (let i = 0; i < 20; i++) await clock.advanceAndSettle(500);
  expect(looks).toBe(20);
  await guard.stop();
});
