import { expect, it } from '@jest/globals';
import { ArrivalRate } from './arrival-rate.js';
import { createPrng } from './prng.js';

it.each([
  [100, 0, 0.02],
  [333, 0.85, 1],
  [1000, 0.98, 1],
])('judges %i random arrivals a second by their average', (perSecond, low, high) => {
  const [rate, prng] = [new ArrivalRate(), createPrng('arrivals')];
  let [nowMs, frequent] = [0, 0];
  for (let i = 0; i < 5000; i++) {
    nowMs -= (Math.log(1 - prng.next()) * 1000) / perSecond;
    if (rate.record(nowMs, 4) === 'frequent') frequent++;
  }
  expect(frequent / 5000).toBeGreaterThanOrEqual(low);
  expect(frequent / 5000).toBeLessThanOrEqual(high);
});

it('starts again after a pause', () => {
  const rate = new ArrivalRate();
  for (const nowMs of [0, 3_600_000])
    expect(Array.from({ length: 100 }, () => rate.record(nowMs, 4)).indexOf('frequent')).toBe(11);
});
