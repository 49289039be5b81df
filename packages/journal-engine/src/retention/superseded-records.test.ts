import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { SupersededRecords } from './superseded-records.js';

async function find(keys: readonly (string | undefined)[], keyBytesMax: number) {
  let passes = 0;
  const found = await SupersededRecords.find(async (visit) => {
    passes++;
    for (const key of keys) visit(key);
  }, keyBytesMax);
  return { passes, superseded: keys.map((_, position) => found.has(position)) };
}

it.each([
  ['in one pass if the keys fit', 1_000_000, 1, 1],
  ['in several passes if they do not', 30_000, 8, 32],
])('finds every record with a later one of its key, %s', async (_, keyBytesMax, passesMin, passesMax) => {
  const prng = createPrng('keys');
  const keys = Array.from({ length: 20_000 }, () => {
    const n = prng.between(0, 3_999);
    return n % 100 === 0 ? undefined : `${'long/'.repeat(n % 2 === 0 ? 200 : 0)}${n}`;
  });
  const last = new Map(keys.map((key, position) => [key, position]));
  const { passes, superseded } = await find(keys, keyBytesMax);
  expect(superseded).toEqual(keys.map((key, position) => key !== undefined && last.get(key) !== position));
  expect(passes).toBeGreaterThanOrEqual(passesMin);
  expect(passes).toBeLessThanOrEqual(passesMax);
});
