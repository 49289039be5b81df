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

it.each([
  ['a pause of the process counts as one second', [60_000, ...Array(40).fill(100)]],
  ['long event-loop iterations count little, because a write needs several', Array(17).fill(3_000)],
  ['a loop that is merely loaded delays nothing', [1_000, ...Array(16).fill(250)]],
])('reports a write at the last of these checks: %s', async (_, gapsMs) => {
  const { clock, writes } = disk();
  const timers: (() => void)[] = []; // they fire late
  clock.setTimer = (_, fire) => {
    timers.push(fire);
    return { cancel: () => {} };
  };
  writes.begin();
  const stalled = [];
  for (const gapMs of gapsMs) {
    clock.advance(gapMs);
    timers.pop()?.();
    await clock.advanceAndSettle(0);
    stalled.push(writes.isStalled);
  }
  expect(stalled.indexOf(true)).toBe(gapsMs.length - 1);
});
