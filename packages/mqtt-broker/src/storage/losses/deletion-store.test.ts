import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { DeletionStore } from './deletion-store.js';

it('merges the oldest records at its limit, and keeps their total', async () => {
  const store = new DeletionStore(createMemoryMeta());
  for (let atMs = 0; atMs < 1010; atMs++)
    await store.add(
      { atMs, cause: 'a ban', messages: 2, isExact: true, queues: [{ name: `c${atMs}`, messages: 2 }] },
      'a',
    );
  const records = await store.confirm();
  expect(records.length).toBeLessThanOrEqual(1000);
  expect(records[0]?.queues).toHaveLength(10);
  expect(records.reduce((sum, { messages }) => sum + messages, 0)).toBe(2020);
  expect(await store.list()).toEqual([]);
});
