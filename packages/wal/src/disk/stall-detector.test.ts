import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { PendingWrites } from './stall-detector.js';

function disk() {
  const clock = new ManualClock();
  const stalls: number[] = [];
  return { clock, stalls, writes: new PendingWrites(5_000, clock, () => stalls.push(clock.now())) };
}

it('reports a hung write once, although later writes complete', async () => {
  const { clock, stalls, writes } = disk();
  const [startedMs, hung] = [clock.now(), writes.begin()];
  for (let n = 0; n < 20; n++) {
    writes.end(writes.begin());
    await clock.advanceAndSettle(500);
  }
  expect([stalls, writes.isStalled, writes.pendingMs]).toEqual([[startedMs + 5_000], true, 10_000]);
  writes.end(hung);
  expect(writes.isStalled).toBe(false);
});

it('counts a pause of the process as one second', async () => {
  const { clock, writes } = disk();
  const timers: (() => void)[] = []; // they fire late
  clock.setTimer = (_, fire) => {
    timers.push(fire);
    return { cancel: () => {} };
  };
  writes.begin();
  const stalled = [];
  for (const gapMs of [60_000, 1_000, 1_000, 1_000, 1_000]) {
    clock.advance(gapMs);
    timers.pop()?.();
    await clock.advanceAndSettle(0);
    stalled.push(writes.isStalled);
  }
  expect(stalled).toEqual([false, false, false, false, true]);
});
