import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import fc from 'fast-check';
import { containing, readSortedPage } from './read-sorted-page.js';

async function metaWith(names: readonly string[]) {
  const meta = createMemoryMeta();
  for (const key of ['o', 'q', ...names.map((name) => `p/${name}`)]) await meta.put(key, Buffer.alloc(0));
  return meta;
}

it('sorts as JavaScript does, also where UTF-8 sorts differently', async () => {
  const name = fc.string({ unit: fc.constantFrom('a', '/', '\ud7ff', '\uff21', '😀'), minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.asyncProperty(
      fc.uniqueArray(name),
      fc.option(name),
      fc.integer({ min: 1, max: 4 }),
      async (names, from, limit) => {
        const after = from ?? undefined;
        const page = await readSortedPage(await metaWith(names), 'p/', { after, limit, itemOf: (one) => one });
        const rest = names.filter((one) => one > (after ?? ''));
        expect(page).toEqual(rest.sort().slice(0, limit));
      },
    ),
    { numRuns: 300 },
  );
});

it('reads only the keys of a page, and lets other work run during a search', async () => {
  const meta = await metaWith(Array.from({ length: 2500 }, (_, i) => String(1000 + i)));
  const range = jest.spyOn(meta, 'range');
  expect(await readSortedPage(meta, 'p/', { after: '2000', limit: 2, itemOf: Number })).toEqual([2001, 2002]);
  expect(range.mock.calls.map(([, options]) => options?.limit)).toEqual([2]);

  let hasYielded = false;
  setImmediate(() => {
    hasYielded = true;
  });
  const itemOf = (name: string) => (name === '3499' ? { hasYielded } : undefined);
  expect(await readSortedPage(meta, 'p/', { limit: 2, itemOf })).toEqual([{ hasYielded: true }]);
});

it.each(['ΟΔΟΣ', 'οδος', 'οδοσ'])('finds %s at the end of a word and inside one', (search) => {
  expect(['ΟΔΟΣ', 'ΟΔΟΣΤΡΩΜΑ', 'οδοστρωμα', 'ΟΔΟ'].map(containing(search))).toEqual([true, true, true, false]);
});
