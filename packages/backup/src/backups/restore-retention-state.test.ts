import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { restoreRetentionState } from './restore-retention-state.js';

it('cuts a retention checkpoint to the restored records and those held in memory, and stores the gaps', async () => {
  const meta = createMemoryMeta();
  const read = async (key: string) => JSON.parse(String((await meta.get(`mqtt/default/${key}`))?.value));
  const held = { shard: 'a', from: 3, to: 5, isHeld: true };
  const gap = { from: 10, to: 2 ** 50 };
  await meta.put('mqtt/default/retention/2', JSON.stringify([held, { shard: 'a', from: 5 }, { shard: 'b', from: 0 }]));
  await restoreRetentionState(meta, [{ shard: 'a', logStart: 7, gap }]);
  expect(await read('retention/2')).toEqual([held, { shard: 'a', from: 7 }]);
  expect(await read('restore-gaps')).toEqual({ a: gap });
});

it('keeps the gaps of earlier restores that the log still has', async () => {
  const meta = createMemoryMeta();
  const gaps = [10, 30, 50].map((from) => ({ from, to: from + 10 }));
  for (const gap of gaps) await restoreRetentionState(meta, [{ shard: 'a', logStart: gap.from - 25, gap }]);
  const stored = JSON.parse(String((await meta.get('mqtt/default/restore-gaps'))?.value));
  expect(stored).toEqual({ a: { ...gaps[2], earlier: [gaps[1]] } });
});
