import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { RetainedTrie } from '../retained/store/retained-trie.js';
import { AlarmStore } from './alarm-store.js';
import { TopicTable } from './topic-table.js';

it('an alarm is cleared if its publish failed, because it may have been retained', async () => {
  const clock = new ManualClock();
  const sent: string[] = [];
  const store = new AlarmStore({
    storage: new MemoryShardStorage({ clock }),
    clock,
    logger: nullLogger,
    tenant: 'default',
    retained: { match: (filter) => new RetainedTrie<Buffer>().match(filter), settledSoon: async () => 'all' },
    publish: async ({ payload }) => {
      if (sent.push(payload.length > 0 ? 'raised' : 'cleared') === 1) throw new Error('the response was lost');
    },
  });
  const table = new TopicTable(() => 60);
  table.record('freezer', { client: 'c', node: 1, now: 0, wall: 0 });
  table.sweep(100);
  await expect(store.save(table, 100)).rejects.toThrow('the response was lost');
  table.record('freezer', { client: 'c', node: 1, now: 105, wall: 0 });
  await store.save(table, 110);
  await store.save(table, 120);
  expect(sent).toEqual(['raised', 'cleared']);
});
