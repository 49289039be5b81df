import { expect, it } from '@jest/globals';
import type { CheckResult } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { cachedProbe } from './cached-probe.js';

const GOOD: CheckResult = { ok: true };
const BAD: CheckResult = { ok: false, reason: 'the metadata cannot be reached' };

it('a frequent caller gets the cached result immediately, and a later caller waits for a new probe', async () => {
  const clock = new ManualClock();
  const looks: ((result: CheckResult) => void)[] = [];
  const check = cachedProbe(() => new Promise((resolve) => looks.push(resolve)), clock);
  const end = async (poll: number, result: CheckResult) => {
    looks[poll]?.(result);
    await Promise.resolve();
  };

  const first = check();
  await end(0, GOOD);
  expect(await first).toBe(GOOD);
  for (let request = 0; request < 2; request++) {
    clock.advance(500);
    expect(check()).toBe(GOOD);
  }
  expect(looks).toHaveLength(2); // one at a time
  await end(1, BAD);
  expect(check()).toBe(BAD);
  await end(2, BAD);

  clock.advance(60_000);
  const late = check();
  expect(late).toBeInstanceOf(Promise);
  await end(3, GOOD);
  expect(await late).toBe(GOOD);
});
