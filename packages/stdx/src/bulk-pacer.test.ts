import { expect, it } from '@jest/globals';
import { BulkPacer } from './bulk-pacer.js';
import { MiB } from './byte-size.js';
import { ManualClock } from './clock.js';

it.each([
  { workMs: 2, pauseMs: 6 },
  { workMs: 5_000, pauseMs: 25 },
])('pauses for $pauseMs ms after each mebibyte that took $workMs ms', async ({ workMs, pauseMs }) => {
  const clock = new ManualClock();
  const pacer = new BulkPacer(clock);
  for (let step = 0; step < 2; step++) {
    clock.advance(workMs);
    expect(pacer.after(MiB - 1)).toBeUndefined();
    let hasEnded = false;
    void pacer.after(1)?.then(() => (hasEnded = true));
    await clock.advanceAndSettle(pauseMs - 1);
    expect(hasEnded).toBe(false);
    await clock.advanceAndSettle(1);
    expect(hasEnded).toBe(true);
  }
});
