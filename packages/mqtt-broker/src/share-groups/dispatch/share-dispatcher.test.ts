import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { backpressureKinds } from '../../limits/backpressure-gate.js';
import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { QueueMemoryBudget } from '../../sessions/delivery/queue-memory-budget.js';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import { createShareStrategy } from '../../sessions/routing/share-strategy.js';
import { SubscriptionIndex } from '../../sessions/routing/subscription-index.js';
import { MemberInboxes } from '../members/member-inboxes.js';
import { ShareDispatcher } from './share-dispatcher.js';

const GROUPS = 1000;

/** Counts how often its capacity is checked. */
class Worker implements GroupMember {
  readonly lifetime = 'transient';
  readonly isConnected = true;
  readonly isLocal = true;
  readonly inflightCount = 0;
  readonly clientId: string;
  readonly taken: string[] = [];
  capacity = 0;
  asked = 0;

  constructor(clientId: string) {
    this.clientId = clientId;
  }

  get canTakeMessage(): boolean {
    this.asked++;
    return this.capacity > 0;
  }

  take({ message }: Parameters<GroupMember['take']>[0]): 'taken' | 'refused' {
    if (this.capacity === 0) return 'refused';
    this.capacity--;
    this.taken.push(message.topicName);
    return 'taken';
  }
}

/** Creates one group per worker, or all groups for a single worker. Each group has one queued message. */
function waitingGroups(workers: readonly Worker[]) {
  const clock = new ManualClock();
  const index = new SubscriptionIndex<never, GroupMember>({
    strategyFor: () => createShareStrategy('round_robin', createPrng(1)),
  });
  const shareDispatcher = new ShareDispatcher({
    transferred: { has: () => false },
    options: { tenant: 't', queuedMessagesMax: 10, queuedBytesMax: 1000 },
    groupsOf: (member: GroupMember) => index.groupsOf(member),
    queueBudget: new QueueMemoryBudget(10_000_000, backpressureKinds(clock)),
    policies: new ShareGroupPolicies(),
    strategyFor: () => createShareStrategy('round_robin', createPrng(1)),
    inboxes: new MemberInboxes({} as never),
    clock,
  } as never);
  for (let i = 0; i < GROUPS; i++) {
    const name = { group: 'g', filter: `jobs/${i}` };
    const session = workers[i % workers.length] as Worker; // in range
    index.addShared(name, { session, qos: 1, retainAsPublished: false, subscriptionIdentifier: undefined });
    const fields = { topicName: name.filter, publisherId: 'p', qos: 1, payload: Buffer.from('x') };
    const message = new OutgoingMessage(fields as never, 0, 'own');
    for (const group of index.match(name.filter).groups) shareDispatcher.dispatch(message, group, undefined);
  }
  for (const worker of workers) worker.asked = 0;
  return { index, shareDispatcher };
}

it('An acknowledgement visits only the groups of its client, however many others have queued messages', () => {
  const workers = Array.from({ length: GROUPS }, (_, i) => new Worker(`w${i}`));
  const { index, shareDispatcher } = waitingGroups(workers);
  const asked = () => workers.reduce((sum, worker) => sum + worker.asked, 0);
  shareDispatcher.onCapacity(new Worker('in no group'));
  expect(asked()).toBe(0);
  const seventh = workers[7] as Worker; // below GROUPS
  seventh.capacity = 1;
  shareDispatcher.onCapacity(seventh);
  expect(seventh.taken).toEqual(['jobs/7']);
  expect(asked()).toBe(seventh.asked);
  expect(index.removeShared({ group: 'g', filter: 'jobs/7' }, seventh)).toBe(true);
  expect(index.groupsOf(seventh)).toBeUndefined();
});

it('A client with little capacity receives only what fits, and its other groups are not visited', () => {
  const worker = new Worker('w');
  const { shareDispatcher } = waitingGroups([worker]);
  worker.capacity = 2;
  shareDispatcher.onCapacity(worker);
  expect(worker.taken).toEqual(['jobs/0', 'jobs/1']);
  expect(worker.asked).toBeLessThan(20);
  worker.capacity = GROUPS;
  shareDispatcher.onAnyCapacity();
  expect(worker.taken).toHaveLength(GROUPS);
});
