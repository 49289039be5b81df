import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { DiskState } from '../model/disk-state.js';
import { HungDiskWatch } from './hung-disk.js';

function newWatch() {
  const clock = new ManualClock();
  const state = new DiskState('/a', nullLogger);
  return { clock, state, watch: new HungDiskWatch({ diskHangMs: 5_000 }, { clock, state }) };
}

it('distinguishes a hung disk from a slow disk that writes continuously', async () => {
  const { clock, state, watch } = newWatch();
  for (let i = 0; i < 10; i++) {
    watch.began();
    await clock.advanceAndSettle(4_000);
    watch.ended();
    expect(watch.isUnstable).toBe(false);
  }
  watch.began();
  await clock.advanceAndSettle(4_900);
  expect(state.hangs).toBe(false);
  await clock.advanceAndSettle(200);
  expect(state.hangs).toBe(true);
});

it('makes peers wait before they rely on a disk that hung', async () => {
  const { clock, state, watch } = newWatch();
  watch.began();
  await clock.advanceAndSettle(6_000);
  watch.ended();
  expect(state.status).toEqual({ kind: 'writable' });
  expect(watch.isUnstable).toBe(true);
  await clock.advanceAndSettle(29_000);
  expect(watch.isUnstable).toBe(true);
  await clock.advanceAndSettle(2_000);
  expect(watch.isUnstable).toBe(false);
});

it('does not mistake a process pause for a hung disk', async () => {
  const { clock, state, watch } = newWatch();
  watch.began();
  clock.advance(60_000);
  watch.ended(); // the result was ready when the process resumed
  await clock.advanceAndSettle(0);
  expect(state.hangs).toBe(false);
});
