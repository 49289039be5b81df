import { expect, it, jest } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { type GroupAssignment, rejectionOf } from '../../sessions/delivery/delivery-interfaces.js';
import { TightCopier } from '../../sessions/delivery/tight-copier.js';
import { createShareStrategy } from '../../sessions/routing/share-strategy.js';
import { SharedGroup } from '../../sessions/routing/shared-group.js';
import type { Reread } from '../jobs/group-message.js';
import { GroupQueue, nodeLimitsOf } from './group-queue.js';

const message = new OutgoingMessage({ topicName: 't', payload: Buffer.from('a'), qos: 1 } as never, 0, 'own');

/** A group whose member has rejected `retries` messages, on a node where `others` wait in other groups. */
async function groupWithRetries(retries: number, others = 0) {
  const clock = new ManualClock();
  const name = { group: 'g', filter: 't' };
  const group = new SharedGroup(name, createShareStrategy('round_robin', createPrng(1)));
  group.set({ session: { isConnected: true }, qos: 1 } as never);
  const [warn, record, settle, reread] = [jest.fn(), jest.fn(), jest.fn(), jest.fn<() => Promise<Reread>>()];
  const sent: GroupAssignment[] = [];
  const inboxes = { canTake: () => true, offer: (_: unknown, one: GroupAssignment) => sent.push(one) && 'taken' };
  const wake = () => queue.dispatchWaiting();
  const source = { name, group, canReread: true, reread, settle, assign: () => {}, onCursorMoved: () => {}, wake };
  const deps = {
    clock,
    logger: { warn },
    inboxes,
    jobMemory: { copier: new TightCopier(clock) },
    stats: { discards: { record } },
  };
  const node = { isPaused: false, bufferedBytes: 0, scheduled: others, ...nodeLimitsOf(256 * MiB) };
  const queue: GroupQueue = new GroupQueue(source as never, deps as never, node);
  queue.configure({ group: 'g', retryDelayMs: 1000 });
  for (let offset = 0; offset < retries; offset++) queue.offer(message, { shard: 0, offset });
  for (const { owner, at } of sent.splice(0)) owner.settled(at, rejectionOf(0x80));
  await clock.advanceAndSettle(0);
  return { clock, queue, node, sent, warn, record, settle, reread };
}

it.each([
  [100, 249_899, 'taken'],
  [100, 249_900, 'refused'],
  [99, 250_000, 'taken'],
])('with %i waiting retries, and %i in other groups, a new message is %s', async (retries, others, outcome) => {
  const { queue, node, warn } = await groupWithRetries(retries, others);
  expect(queue.offer(message, { shard: 0, offset: retries })).toBe(outcome);
  const warnings = outcome === 'refused' ? [expect.stringContaining('starts no new jobs')] : [];
  expect([queue.warnings, warn.mock.calls.map(([, text]) => text), node.bufferedBytes]).toEqual([
    warnings,
    warnings,
    0,
  ]);
  queue.close();
  expect(node.scheduled).toBe(others);
});

it('keeps a retry that cannot be read yet', async () => {
  const { clock, sent, settle, reread } = await groupWithRetries(1);
  reread.mockResolvedValueOnce('failed').mockResolvedValue(message);
  await clock.advanceAndSettle(2000);
  expect([sent.length, settle.mock.calls]).toEqual([1, []]);
});

it('settles a retry that the log has lost, which the backlog records', async () => {
  const { clock, queue, record, settle, reread } = await groupWithRetries(1);
  reread.mockResolvedValue('absent');
  await clock.advanceAndSettle(1000);
  expect(record.mock.calls).toEqual([]);
  expect([settle.mock.calls.length, queue.counts.retrying]).toEqual([1, 0]);
});

it('leaves memory for other ordered groups, whose other keys pass a busy one', () => {
  const clock = new ManualClock();
  const node = { isPaused: false, bufferedBytes: 0, scheduled: 0, ...nodeLimitsOf(32 * MiB) };
  const inboxes = { canTake: () => true, offer: () => 'taken' };
  const deps = { clock, inboxes, options: {}, jobMemory: { copier: new TightCopier(clock) } };
  const job = { topicName: 't', payload: Buffer.alloc(2000), qos: 1 };
  /** Returns how many jobs a further group takes while the first one of their key is running. */
  const takenByNextGroup = () => {
    const name = { group: 'g', filter: 't' };
    const group = new SharedGroup(name, createShareStrategy('hash_topic', createPrng(1)));
    group.set({ session: { clientId: 'w', isConnected: true }, qos: 1 } as never);
    const queue = new GroupQueue({ name, group, assign: () => {}, settle: () => {} } as never, deps as never, node);
    queue.configure({ group: 'g', strategy: 'hash_topic', retryDelayMs: 1000 });
    let offset = 0;
    while (queue.offer(new OutgoingMessage(job as never, 0, 'own'), { shard: 0, offset }) === 'taken') offset++;
    return offset;
  };
  expect(Math.min(...Array.from({ length: 5 }, takenByNextGroup))).toBeGreaterThan(100);
  expect(node.bufferedBytes).toBeLessThan(node.bufferedBytesMax);
});
