import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import type { KeyBytes } from './key-range.js';
import { KeySorter } from './key-sorter.js';

const itemsOf = (keys: readonly string[]) => keys.map((key, position) => ({ key: key as KeyBytes, position }));

function sorterOf(items: ReturnType<typeof itemsOf>) {
  const sorter = new KeySorter<(typeof items)[number]>();
  for (const item of items) sorter.add(item);
  return sorter;
}

it('visits keys in byte order, and equal keys in their original order', () => {
  const key = fc.string({ unit: fc.constantFrom('\0', 'a', 'a/long/prefix', '\xff'), maxLength: 4 });
  fc.assert(
    fc.property(fc.constantFrom('', 'mqtt/'), fc.array(key, { maxLength: 100, size: 'max' }), (prefix, keys) => {
      const items = itemsOf(keys.flatMap((one) => keys.slice(0, 30).map((other) => prefix + other + one)));
      const expected = items.toSorted((a, b) => Number(a.key > b.key) - Number(a.key < b.key));
      const visited: number[] = [];
      Array.from(sorterOf(items).drain(({ position }) => visited.push(position)));
      expect(visited).toEqual(expected.map(({ position }) => position));
    }),
    { numRuns: 20 },
  );
});

it.each([1, 20_000])('yields between short steps with %i distinct keys', (distinct) => {
  const items = itemsOf(Array.from({ length: 20_000 }, (_, n) => `device/${(n * 7919) % distinct}`));
  const steps: number[] = [];
  let visits = 0;
  for (const _ of sorterOf(items).drain(() => visits++)) {
    steps.push(visits);
    visits = 0;
  }
  expect(Math.max(...steps, visits)).toBeLessThanOrEqual(1024);
});
