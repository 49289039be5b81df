import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { type KeyBytes, prefixRange, SINGLE, UNBOUNDED } from './key-range.js';
import { OrderedIndex } from './ordered-index.js';

const ALL = { key: '' as KeyBytes, end: UNBOUNDED };

it('behaves like a Map, in key order', () => {
  const prng = createPrng('ordered-index');
  const index = new OrderedIndex<number>();
  const expected = new Map<KeyBytes, number>();
  const inOrder = (isMeant: (key: KeyBytes) => boolean) =>
    [...expected].filter(([key]) => isMeant(key)).sort(([one], [other]) => (one < other ? -1 : 1));
  const found = (range: Parameters<typeof index.walk>[0]) => {
    const entries: [KeyBytes, number][] = [];
    index.walk(range, (value, key) => {
      entries.push([key, value]);
      return 'go-on';
    });
    expect(index.countIn(range)).toBe(entries.length);
    return entries;
  };
  const wrong: string[] = [];
  for (let step = 0; step < 12_000; step++) {
    const key = `${prng.pick(['a/', 'b/', 'c/'])}${prng.between(0, 500)}` as KeyBytes;
    if (index.get(key) !== expected.get(key)) wrong.push(`get ${key} in step ${step}`);
    // first it grows, then it shrinks
    if (prng.chance(step < 6000 ? 0.8 : 0.1)) {
      index.set(key, step);
      expected.set(key, step);
    } else if (index.delete(key) !== expected.delete(key)) wrong.push(`delete ${key} in step ${step}`);
    if (index.get(key) !== expected.get(key)) wrong.push(`get ${key} behind step ${step}`);
    if (step % 2000 > 0) continue;
    expect(found(ALL)).toEqual(inOrder(() => true));
    expect(found(prefixRange('b/' as KeyBytes))).toEqual(inOrder((one) => one.startsWith('b/')));
    expect(found({ key, end: SINGLE })).toEqual(inOrder((one) => one === key));
  }
  for (const key of expected.keys()) if (!index.delete(key)) wrong.push(`delete ${key} at the end`);
  expect([wrong, index.size, found(ALL)]).toEqual([[], 0, []]);
  index.set('a' as KeyBytes, 1);
  expect(index.get('a' as KeyBytes)).toBe(1);
});
