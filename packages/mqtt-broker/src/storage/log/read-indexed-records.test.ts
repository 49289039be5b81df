import { expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import fc from 'fast-check';
import { readIndexedRecords } from './read-indexed-records.js';

async function shardOf(sizes: number[]) {
  const storage = new MemoryShardStorage();
  const shard = await storage.createShard('s');
  const payloads = sizes.map((size, offset) => Buffer.alloc(size, `${offset} `));
  for (const payload of payloads) await storage.append(shard, [{ payload }]);
  const losses = { messagesLost: jest.fn() };
  const read = async (offsets: number[]) => {
    const entries = offsets.map((offset) => ({ offset, bytes: at(sizes, offset) }));
    const results = await readIndexedRecords({ storage, losses }, shard, entries);
    return results.map((result) => (result.status === 'fulfilled' ? result.value : result.reason.code));
  };
  return { storage, payloads, losses, read };
}

it('returns the payloads of any records in the order in which they are wanted', async () => {
  const sizes = fc.array(fc.constantFrom(1, 100, 400_000), { minLength: 20, maxLength: 20 });
  await fc.assert(
    fc.asyncProperty(sizes, fc.array(fc.nat(19)), async (sizes, offsets) => {
      const { payloads, read } = await shardOf(sizes);
      const found = await read(offsets);
      expect(offsets.map((offset, i) => at(payloads, offset).equals(found[i]))).toEqual(offsets.map(() => true));
    }),
    { numRuns: 30 },
  );
});

it('copies the payloads, so that they do not hold their page', async () => {
  const { storage, read } = await shardOf([8, 8]);
  const page = Buffer.alloc(1 << 20);
  const records = [0, 1].map((offset) => ({ offset, payload: page.subarray(0, 8) }));
  jest.spyOn(storage, 'read').mockResolvedValue({ records, next: 2, end: 2 } as never);
  expect((await read([1, 0])).map(({ buffer }) => buffer === page.buffer)).toEqual([false, false]);
});

it('tells compacted, lost and unreadable records apart, and continues behind them', async () => {
  const { storage, payloads, losses, read } = await shardOf(Array(3000).fill(8));
  const real = storage.read.bind(storage);
  jest.spyOn(storage, 'read').mockImplementation(async (shard, options) => {
    if (options?.from === 0) throw new StorageError('FAILED', 'corrupt', { resumeOffset: 2 });
    if (options?.from === 1500) throw new StorageError('UNAVAILABLE', 'no replica responds');
    const page = await real(shard, options);
    return { ...page, records: page.records.filter(({ offset }) => offset !== 3) };
  });
  const found = await read([2999, 1500, 4, 3, 2, 1, 0]);
  expect(found).toEqual([payloads[2999], 'UNAVAILABLE', payloads[4], 'gone', payloads[2], 'lost', 'lost']);
  expect(losses.messagesLost.mock.calls).toEqual([[{ shard: 's', from: 0, to: 2 }]]);
});
