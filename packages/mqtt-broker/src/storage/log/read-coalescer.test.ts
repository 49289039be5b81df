import { describe, expect, it } from '@jest/globals';
import { type MessagePage, type MessageRange, PageRecords } from './message-page.js';
import { ReadCoalescer } from './read-coalescer.js';

/** Creates a log of 1,000 records that returns at most 100 per read. A read at offset 500 fails. */
function log() {
  const reads: number[] = [];
  const readPage = async ({ from, maxRecords }: MessageRange): Promise<MessagePage> => {
    reads.push(from);
    await undefined;
    if (from === 500) throw new Error('damaged');
    const next = Math.min(1000, from + Math.min(100, maxRecords));
    const records = Array.from({ length: next - from }, (_, n) => ({ offset: from + n }));
    return { records: new PageRecords(records as never, (record) => record as never), next }; // content is never read
  };
  return { reads, shared: new ReadCoalescer(readPage) };
}

const one = (from: number) => ({ from, maxRecords: 1, consumer: 'test' });
const offsetsOf = ({ records }: MessagePage) => Array.from(records.between(0, 1000), ({ offset }) => offset);

describe('Reads of one shard', () => {
  it('return only the requested range to a single reader', async () => {
    const { shared } = log();
    const page = await shared.read(one(7));
    expect([offsetsOf(page), page.next]).toEqual([[7], 8]);
  });

  it('are shared by all readers of a page, and each result contains the requested offset', async () => {
    const { reads, shared } = log();
    const wanted = Array.from({ length: 1000 }, (_, n) => (n * 389) % 1000).filter((from) => from !== 500);
    const pages = await Promise.all(wanted.map((from) => shared.read(one(from))));
    expect(pages.map((page, n) => offsetsOf(page).find((offset) => offset === wanted[n]))).toEqual(wanted);
    expect(reads.length).toBeLessThan(20);
  });

  it('fail only for the reader of an unreadable record, and not for readers of later offsets', async () => {
    const { shared } = log();
    const [damaged, behind] = await Promise.allSettled([shared.read(one(500)), shared.read(one(501))]);
    expect(damaged).toMatchObject({ status: 'rejected' });
    expect(behind.status === 'fulfilled' && offsetsOf(behind.value)).toEqual([501]);
  });
});
