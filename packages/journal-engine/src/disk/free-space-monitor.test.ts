import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { DiskState } from '../model/disk-state.js';
import { FreeSpaceMonitor } from './free-space-monitor.js';

it('reports the free space of a full disk, and how much must be freed before it accepts records again', async () => {
  const disk = new SimDisk(createPrng('free space'));
  const state = new DiskState('/data', nullLogger);
  const deps = { disk, state, clock: new ManualClock(), logger: nullLogger };
  const options = { directory: '/data', diskReserveBytes: 256 * MiB, diskCheckIntervalMs: 1_000 };
  const space = new FreeSpaceMonitor(options, deps);
  const reasonWith = async (freeBytes: number) => {
    disk.capacityBytes = freeBytes;
    await space.check();
    return state.status.kind === 'read-only' ? state.status.reason : state.status.kind;
  };
  expect(await reasonWith(300 * MiB)).toBe('writable');
  const reserve = '256 MiB are kept in reserve';
  expect(await reasonWith(200 * MiB)).toBe(`/data has 200 MiB left, and ${reserve}. Free 120 MiB there`);
  expect(await reasonWith(0)).toBe(`/data has 0 MiB left, and ${reserve}. Free 320 MiB there`);
  expect(await reasonWith(300 * MiB + 1)).toBe(`/data has 300 MiB left, and ${reserve}. Free 20 MiB there`);
  expect(await reasonWith(320 * MiB)).toBe('writable');
});
