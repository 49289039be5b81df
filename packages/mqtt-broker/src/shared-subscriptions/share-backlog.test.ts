import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { QueueMemoryBudget } from '../delivery/queue-memory-budget.js';
import { backlogKinds } from '../limits/publisher-backpressure.js';
import { ShareBacklog } from './share-backlog.js';

it('A group that has given up its place needs nothing of the log, whatever its members still have', () => {
  const options = { tenant: 'default', queuedMessagesMax: 10, queuedBytesMax: 1000 };
  const queueBudget = new QueueMemoryBudget(1000, backlogKinds(new ManualClock()));
  const group = { group: 'g', filter: 'jobs', members: [] };
  const backlog = new ShareBacklog(group as never, { options, queueBudget } as never);
  backlog.assign({ shard: 1, offset: 7 });
  expect(backlog.needed()).toEqual([]);
});
