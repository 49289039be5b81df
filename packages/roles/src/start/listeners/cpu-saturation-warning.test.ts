import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { watchCpuSaturation } from './cpu-saturation-warning.js';

const SECOND_MS = 1000;

it('warns once when the core has been busy for a minute, and ignores a burst', () => {
  const clock = new ManualClock();
  let usedMs = 0;
  let logged = 0;
  const stop = new AbortController();
  watchCpuSaturation({ clock, cpuMs: () => usedMs, onBusy: () => logged++ }, stop.signal);
  const run = (seconds: number, share: number) => {
    for (let second = 0; second < seconds; second++) {
      usedMs += share * SECOND_MS;
      clock.advance(SECOND_MS);
    }
  };
  run(50, 1);
  run(20, 0.5);
  run(50, 1);
  expect(logged).toBe(0);
  run(20, 1);
  expect(logged).toBe(1);
  run(200, 1);
  expect(logged).toBe(1);
});
