// A plug-in can neither freeze the event loop with its calls, nor delay a shutdown for long.

import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { currentPlugin } from '../../src/internal.js';
import { type Aedes, type Plugin, start } from '../support/plugin-fixture.js';

const PACKET = { topic: 't', payload: 'x' };
const nextIteration = () => new Promise((resolve) => setImmediate(resolve));
const published = (aedes: Aedes) => new Promise((resolve) => aedes.publish(PACKET, resolve));

/** Each loop calls `again`, and ends when that returns false. */
const LOOPS: Record<string, (aedes: Aedes, again: () => boolean) => unknown> = {
  'a listener': (aedes, again) => aedes.on('publish', () => again() && aedes.publish(PACKET)),
  'subscribe()': (aedes, again) => aedes.subscribe('t', () => again() && aedes.publish(PACKET)),
  'a fan-out': (aedes, again) => aedes.subscribe('t', () => [1, 2].map(() => again() && aedes.publish(PACKET))),
  'aedes.broker': ({ broker }, again) =>
    broker.subscribe('t', () => again() && broker.publish({ topicName: 't', payload: '', qos: 0 })),
  authorizeForward: (aedes, again) => {
    aedes.authorizeForward = (client) => (again() && client.publish(Object(PACKET), () => {})) || null;
  },
  callbacks: (aedes, again) => {
    const next = (): unknown => again() && aedes.publish({ topic: '#' }, next);
    aedes.once('publish', next);
  },
  promises: (aedes, again) =>
    aedes.once('publish', async () => {
      while (again()) await published(aedes);
    }),
  subscriptions: (aedes, again) =>
    aedes.on('subscribe', (_, client) => again() && client.subscribe({ topic: 't', qos: 0 })),
};

it.each(Object.entries(LOOPS))('a loop through %s yields to the event loop', async (_, loop) => {
  let calls = 0;
  let limit = 20_000;
  await using broker = await start([(aedes) => loop(aedes, () => ++calls < limit)]);
  const client = await broker.connect();
  await client.subscribe('t');
  client.publish({ topicName: 't' });
  await until(() => calls >= 500);
  expect(calls).toBeLessThan(10_000);
  limit = 0;
});

it('a chain of messages is cut, also between two plug-ins, and later calls work', async () => {
  const copying =
    (from: string, topic: string): Plugin =>
    (aedes) =>
      aedes.on('publish', async (packet) => packet.topic === from && aedes.publish({ topic, payload: await 'x' }));
  await using broker = await start([copying('a', 'b'), copying('b', 'a')]);
  (await broker.connect()).publish({ topicName: 'a' });
  await until(() => broker.logged.some((line) => line.includes(': a publish loop was stopped')));
  expect(await published(broker.broker.aedes)).toBeUndefined();
});

it('a loop that multiplies its calls ends, even if it ignores errors', async () => {
  const packet = { topic: 't', payload: 'x'.repeat(100_000) };
  await using broker = await start([
    (aedes) => {
      const twice = (): unknown => [1, 2].map(() => aedes.publish(packet, twice));
      twice();
    },
  ]);
  await broker.close(); // waits for unfinished calls
  expect(broker.logged).toContainEqual(expect.stringContaining('plug-in p1: calls are refused'));
});

it('a loop through storage ends if it multiplies its messages', async () => {
  const packet = { topic: 't', payload: 'x', qos: 1 } as const;
  await using broker = await start([
    (aedes) => aedes.subscribe('t', () => Array.from({ length: 200 }, () => aedes.publish(packet))),
  ]);
  const reader = await broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
  await reader.subscribe('t', { qos: 1 });
  reader.disconnect();
  broker.broker.aedes.publish(packet);
  await until(() => broker.logged.some((line) => line.startsWith('plug-in p1: calls are refused')), {
    step: () => broker.advance('1ms'),
  });
  expect(broker.broker.aedes.counter).toBeLessThan(25_000);
});

it('a burst keeps its order and its payloads', async () => {
  await using broker = await start([]);
  const { aedes } = broker.broker;
  const received: number[] = [];
  aedes.subscribe('t', ({ payload }) => received.push(Buffer.from(payload).readUInt16BE()));
  const payload = Buffer.alloc(2);
  const numbers = Array.from({ length: 2500 }, (_, i) => i);
  for (const number of numbers) {
    payload.writeUInt16BE(number);
    aedes.publish({ topic: 't', payload });
  }
  await new Promise((resolve) => aedes.publish({ topic: 'last' }, resolve));
  expect(received).toEqual(numbers);
});

it('the broker does not run in the context of the plug-in that calls it', async () => {
  const seen: unknown[] = [];
  await using broker = await start([
    (aedes) => aedes.subscribe('t', () => seen.push(currentPlugin())),
    (aedes) => aedes.on('client', () => aedes.publish(PACKET, () => seen.push(currentPlugin()))),
  ]);
  broker.broker.subscribe('t', () => seen.push(currentPlugin()));
  await broker.connect();
  expect(seen).toEqual(['p1', undefined, 'p2']);
});

it('a shutdown waits for the listeners of closed, but at most five seconds', async () => {
  const flushed: unknown[] = [];
  await using broker = await start([
    (aedes) => aedes.once('closed', () => new Promise(() => {})),
    (aedes) => aedes.on('closed', () => Promise.reject(new Error('no database'))),
    (aedes) => aedes.on('closed', async () => flushed.push(await nextIteration().then(() => published(aedes)))),
  ]);
  const closing = broker.broker.close().then(() => flushed.push('closed'));
  await broker.idle();
  await broker.advance('4s');
  expect(flushed).toEqual([undefined]);
  await broker.advance('1s');
  await closing;
  expect(broker.logged.filter((line) => line.startsWith('plug-in'))).toEqual([
    'plug-in p2: a listener of closed failed',
    'plug-in p1: a listener of closed did not finish within 5 s: the shutdown continues',
  ]);
});

it('messages that wait for a stalled client neither keep other calls refused, nor delay the shutdown', async () => {
  await using broker = await start([() => {}]);
  const { aedes } = broker.broker;
  const properties = { sessionExpiryInterval: 60, receiveMaximum: 1 };
  await broker.connect({ clientId: 'stalled', cleanStart: false, properties });
  const outcomes: unknown[] = [];
  for (const payload of ['sent', 'waits'])
    aedes.clients['stalled']?.publish({ topic: 'direct', payload, qos: 1 }, (error) => outcomes.push(error?.message));
  const large = { topic: 't', payload: Buffer.alloc(2 ** 20, 1) };
  const overload = Array.from({ length: 300 }, () => new Promise((resolve) => aedes.publish(large, resolve)));
  expect((await Promise.all(overload)).at(-1)).toMatchObject({ code: 'QUOTA_EXCEEDED' });
  expect([await published(aedes), outcomes]).toEqual([undefined, [undefined]]);
  await broker.close();
  await until(() => outcomes.length === 2);
  expect(outcomes[1]).toBe('connection closed');
});
