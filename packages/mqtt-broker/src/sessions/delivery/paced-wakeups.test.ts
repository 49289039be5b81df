import { expect, it } from '@jest/globals';
import { PacedWakeups, WAKEUPS_PER_ITERATION } from './paced-wakeups.js';

it('Many acknowledgements share one pass, which is repeated once and wakes a few readers per iteration', () => {
  const immediates: (() => void)[] = [];
  let woken = 0;
  const wakeups = new PacedWakeups<string>({ setImmediate: (run) => void immediates.push(run) }, function* () {
    for (let reader = 0; reader < 1000; reader++) yield void woken++;
  });
  for (let ack = 0; ack < 100; ack++) wakeups.wake('client');
  for (let before = 0; immediates.length > 0; immediates.shift()?.()) {
    expect(woken - before).toBeLessThanOrEqual(2 * WAKEUPS_PER_ITERATION + 2);
    before = woken;
  }
  expect(woken).toBe(2000);
});
