import { expect, it } from '@jest/globals';
import type { StoredBatch } from './pending-batch-types.js';
import { ShardTail, TailCache } from './tail-cache.js';

it('counts the object overhead of small batches, which exceeds their bytes', () => {
  const [cache, tail] = [new TailCache(64 * 1024), new ShardTail()];
  for (let offset = 0; offset < 1000; offset++) {
    const batch = { tail, segment: {}, buffer: Buffer.alloc(64), baseOffset: offset, endOffset: offset + 1 };
    cache.add({ ...batch, written: true } as unknown as StoredBatch); // the cache reads nothing else
  }
  expect([...tail.from(tail.start ?? 0)]).toHaveLength(204);
  expect(cache.bytes).toBeLessThanOrEqual(64 * 1024);
});

it('evicts the written batches that are over an hour older than the newest', () => {
  const [cache, tail] = [new TailCache(64 * 1024), new ShardTail()];
  for (let offset = 0; offset < 10; offset++) {
    const batch = { tail, segment: {}, buffer: Buffer.alloc(64), baseOffset: offset, endOffset: offset + 1 };
    cache.add({ ...batch, written: true, timestampMs: offset * 1_800_000 } as unknown as StoredBatch);
  }
  cache.evict();
  expect(tail.start).toBe(7);
});
