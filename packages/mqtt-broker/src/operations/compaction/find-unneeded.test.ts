import { expect, it, jest } from '@jest/globals';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { findUnneeded } from './find-unneeded.js';
import { LivePages } from './live-pages.js';
import { LiveSet } from './live-set.js';

const PAGE_RECORDS = 4096;
const END = 4 * PAGE_RECORDS;

it('reads live pages again only where a reader has moved or ended', async () => {
  await using storage = new MemoryShardStorage();
  const id = await storage.createShard('s');
  for (let page = 0; page < 4; page++)
    await storage.append(
      id,
      Array.from({ length: PAGE_RECORDS }, () => ({ payload: Buffer.of(0) })),
    );
  const livePages = new LivePages();
  const reads = jest.spyOn(storage, 'read');
  const round = async (readerAt: number | undefined) => {
    const live = new LiveSet(END);
    live.add([0, 'at', 0]);
    if (readerAt !== undefined) live.add([0, 'matching', readerAt, '#']);
    live.has = (offset) => offset === 0 || offset >= (readerAt ?? END);
    reads.mockClear();
    const bounds: number[] = [];
    for await (const part of findUnneeded(id, live, { storage, livePages, afterPage: async () => {} })) {
      expect(part.examinedTo).toBe(END);
      bounds.push(...part.bounds);
    }
    return { bounds, pages: reads.mock.calls.map(([, options]) => (options?.from ?? 0) / PAGE_RECORDS) };
  };
  expect(await round(0)).toEqual({ bounds: [], pages: [0, 1, 2, 3] });
  expect(await round(0)).toEqual({ bounds: [], pages: [3] });
  expect(await round(10)).toEqual({ bounds: [1, 10], pages: [0, 3] });
  expect(await round(undefined)).toEqual({ bounds: [1, END], pages: [0, 1, 2, 3] });
});
