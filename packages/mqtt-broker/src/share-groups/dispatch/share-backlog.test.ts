import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { backpressureKinds } from '../../limits/backpressure-gate.js';
import { QueueMemoryBudget } from '../../sessions/delivery/queue-memory-budget.js';
import { GroupOffsets } from './group-offsets.js';
import { ShareBacklog } from './share-backlog.js';

it('A group that has released its cursor does not pin the log, even if its members have messages in flight', () => {
  const options = { tenant: 'default', queuedMessagesMax: 10, queuedBytesMax: 1000 };
  const queueBudget = new QueueMemoryBudget(1000, backpressureKinds(new ManualClock()));
  const group = { group: 'g', filter: 'jobs', members: [] };
  const backlog = new ShareBacklog(group as never, new GroupOffsets(), { options, queueBudget } as never, {} as never);
  backlog.assign({ shard: 1, offset: 7 });
  expect(backlog.needed()).toEqual([]);
});
