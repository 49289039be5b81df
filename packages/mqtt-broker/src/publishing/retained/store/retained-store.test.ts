import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, MemoryShards, type ShardStorage } from '@robustmq/storage-adapter';
import { LimitViolationReporter } from '../../../limits/limit-violation-reporter.js';
import type { Message } from '../../../protocol/message.js';
import { KillableStorage } from '../../../testing/crash-simulating-stores.js';
import { RetainedStore } from './retained-store.js';

let clock: ManualClock;
let storage: MemoryShardStorage;

beforeEach(() => {
  clock = new ManualClock();
  storage = new MemoryShardStorage({ clock, shards: new MemoryShards() });
});
afterEach(() => storage.close());

/** Opens the store as a starting broker would. */
const open = (own: ShardStorage = storage) =>
  RetainedStore.open({
    hasPeers: () => false,
    hasQuotas: () => false,
    uptime: { defers: () => false },
    storage: own,
    clock,
    logger: nullLogger,
    options: {
      tenant: 'default',
      retainedMessagesMax: 10,
      retainedBytesMax: 10_000,
      retainedAgeSecondsMax: 0,
      memoryShares: { retainedBytes: 1e6 },
    },
    limitReporter: new LimitViolationReporter(clock, nullLogger),
    losses: { messagesLost: () => {} },
  });

/** Returns a QoS 2 message on `t`, published now, which its client may retransmit. */
function published(store: RetainedStore, payload: string): Message {
  const fields = { topicName: 't', qos: 2, retain: true, publisherId: 'p', properties: undefined } as const;
  return {
    ...fields,
    payload: Buffer.from(payload),
    publishedAtMs: store.nextTimestamp(fields),
    expiresAtMs: undefined,
  };
}

test('a message published right after a removal is newer, however long storage took for the removal', async () => {
  const store = await open();
  const isRemoved = store.store(published(store, ''));
  const next = published(store, 'next');
  clock.advance(10);
  await isRemoved;
  const again = await open();
  await again.storeOlder(next, next.publishedAtMs);
  expect(again.get('t')?.payload.toString()).toBe('next');
});

test('a repeated removal takes effect even if peers retain messages', async () => {
  const store = await open();
  await store.store(published(store, 'old'));
  const removal = published(store, '');
  const again = await open();
  again.follow();
  await again.storeOlder(removal, removal.publishedAtMs);
  again.unfollow();
  expect((await open()).get('t')).toBeUndefined();
});

test('the timestamp of a topic does not stay in the future after the clock is corrected', async () => {
  const store = await open();
  const nowMs = clock.wallTime();
  await store.store({ ...published(store, 'an hour ahead'), publishedAtMs: nowMs + 3_600_000 });
  expect(published(store, 'right').publishedAtMs).toBe(nowMs);
  await store.store({ ...published(store, 'a moment ahead'), publishedAtMs: nowMs + 5 });
  expect(published(store, 'later').publishedAtMs).toBe(nowMs + 6);
});

test('an expired message counts as removed from its expiry time, not from when that was detected', async () => {
  const store = await open();
  const expiresAtMs = clock.wallTime() + 1_000;
  await store.store({ ...published(store, 'brief'), expiresAtMs });
  clock.advance(60_000);
  const expired = store.get('t');
  if (expired !== undefined) store.expire(expired);
  expect([store.get('t'), store.changedAtMs('t')]).toEqual([undefined, expiresAtMs]);
});

test.each(['t', '$t'])('an expired message is removed even without subscribers: %s', async (topicName) => {
  const store = await open();
  const expiresAtMs = clock.wallTime() + 1_000;
  await store.store({ ...published(store, 'brief'), topicName, expiresAtMs });
  await store.store({ ...published(store, 'stays'), topicName: 'other' });
  await clock.advanceAndSettle('2m');
  expect([store.size, (await open()).size]).toEqual([1, 1]);
  await store.close();
});

test('expired messages are evicted as soon as the store is full', async () => {
  const store = await open();
  const expiresAtMs = clock.wallTime() + 1_000;
  for (let n = 0; n < 10; n++) await store.store({ ...published(store, 'brief'), topicName: `t/${n}`, expiresAtMs });
  await clock.advanceAndSettle('2s');
  expect(store.admits(published(store, 'refused'))).toBe(false);
  expect(store.admits(published(store, 'next'))).toBe(true);
  await store.close();
});

test.each([
  ['another topic', 'other', undefined],
  ['the topic itself', 't', 'newer'],
])(
  'an expired message is removed when peers have retained on %s, and a newer message is not',
  async (_, topicName, left) => {
    const own = new KillableStorage(storage);
    const store = await open(own);
    const other = await open();
    store.follow();
    other.follow();
    await store.store({ ...published(store, 'brief'), expiresAtMs: clock.wallTime() + 1_000 });
    await clock.advanceAndSettle('2s');
    let go = () => {};
    own.readsWaitFor = new Promise((resolve) => {
      go = resolve;
    });
    own.readsHeldOf = '/retained';
    await other.store({ ...published(other, 'newer'), topicName });
    const expired = store.get('t');
    if (expired !== undefined) store.expire(expired);
    await clock.advanceAndSettle(20);
    expect([expired?.payload.toString(), store.get('t')]).toEqual(['brief', undefined]);
    own.readsWaitFor = undefined;
    go();
    await clock.advanceAndSettle(20);
    const next = await open();
    expect([next.get('t')?.payload.toString(), next.get(topicName)?.payload.toString()]).toEqual([left, 'newer']);
    for (const one of [store, other]) one.unfollow();
  },
);

const BRIDGE = '$bridge/cloud';
const through = (store: RetainedStore, payload: string) => ({ ...published(store, payload), publisherId: BRIDGE });

test.each<[string, string, (store: RetainedStore) => unknown]>([
  ["a bridge's deletion", BRIDGE, (store) => store.store(through(store, ''))],
  ["a bridge's deferred deletion", BRIDGE, (store) => store.storeLater({ ...through(store, ''), qos: 0 })],
  [
    "the expiry of a bridge's message",
    BRIDGE,
    (store) => store.store({ ...through(store, 'brief'), expiresAtMs: clock.wallTime() + 1_000 }),
  ],
  ["a client's deletion", '', (store) => store.store(published(store, ''))],
  [
    "the expiry of a client's message",
    '',
    (store) => store.store({ ...published(store, 'brief'), expiresAtMs: clock.wallTime() + 1_000 }),
  ],
  [
    'a tombstone of an earlier release',
    '',
    async (store) => {
      await store.store(through(store, ''));
      const shard = await storage.createShard('mqtt/default/retained', { cleanup: 'compact' });
      await storage.append(shard, [{ key: 't', tags: [`removed-at:${clock.wallTime()}`], payload: Buffer.alloc(0) }]);
    },
  ],
])('%s has the origin "%s" on a peer and after a restart', async (_, origin, remove) => {
  const store = await open();
  const peer = await open();
  await store.store(published(store, 'old'));
  await remove(store);
  await clock.advanceAndSettle('2m');
  peer.follow();
  await peer.settledSoon();
  peer.unfollow();
  expect([peer, await open()].map((one) => one.lastRemoval('t')?.origin)).toEqual([origin, origin]);
  await Promise.all([store.close(), peer.close()]);
});

test('a retained message pins no memory besides its own, also after a restart', async () => {
  const store = await open();
  await store.store(published(store, 'a small one'));
  for (const one of [store, await open()]) expect(one.get('t')?.payload.buffer.byteLength).toBeLessThan(100);
});
