// [alone: a large load]

import { expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

const durable = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

// Comparing each queued message with every subscription would block the event loop for half a minute.
it('A session with very many subscriptions gets its queued messages', async () => {
  await using broker = await TestBroker.start();
  const filters = Array.from({ length: 8000 }, (_, i) => `own/${i}/+`);
  const reader = await broker.connect(durable);
  await reader.subscribe(filters, { qos: 1 });
  await reader.subscribe(
    filters.map((filter) => `other/${filter}`),
    { qos: 1 },
  );
  await reader.subscribe('own/7/#', { qos: 1 });
  await reader.disconnect();
  await broker.idle();
  const topics = Array.from({ length: 1000 }, (_, i) => `own/${i * 7}/x`);
  await Promise.all(topics.map((topicName) => broker.broker.publish({ topicName, payload: '', qos: 1 })));
  const again = await broker.connect(durable);
  const seen: string[] = [];
  while (seen.length < topics.length) {
    const { packetId, topicName } = await again.receive('publish');
    again.puback(packetId);
    seen.push(topicName);
  }
  expect(seen).toEqual(topics);
  await broker.idle();
  expect(again.pending).toEqual([]);
});

it('Very many subscriptions are removed in time slices, and other work runs in between', async () => {
  await using broker = await TestBroker.start();
  const reader = await broker.connect({ clientId: 'reader' });
  await reader.subscribe(Array.from({ length: 2000 }, (_, i) => `own/${i}/+`));
  const { clock } = broker;
  const now = clock.now.bind(clock);
  let looks = 0;
  clock.now = () => now() + 0.1 * looks++; // each read advances 0.1 ms
  await reader.disconnect();
  const left: number[] = [];
  while (left.at(-1) !== 0) {
    if (left.length > 10_000) throw new RangeError('it does not come to an end');
    await new Promise((resolve) => setImmediate(resolve));
    left.push(broker.broker.stats.subscriptions);
  }
  expect(new Set(left).size).toBeGreaterThan(10);
});
