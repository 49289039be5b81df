// A session changes one of several subscriptions that match a message in flight from another broker, directly or
// through the log. A message that matches a remaining subscription is delivered once.

import { expect, it } from '@jest/globals';
import { MOMENTS, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

type Subscribed = readonly [topicFilter: string, qos: 0 | 1 | 2];

interface Scenario {
  readonly has: Readonly<Record<string, 0 | 1 | 2>>;
  readonly subscribes?: readonly Subscribed[];
  readonly unsubscribes?: string;
}

const scenarios: Readonly<Record<string, Scenario>> = {
  'unsubscribes from a wildcard, and keeps an exact filter at QoS 0': {
    has: { 'a/#': 2, 'a/b': 0 },
    unsubscribes: 'a/#',
  },
  'unsubscribes from an exact filter, and keeps a wildcard at QoS 0': {
    has: { 'a/+': 0, 'a/b': 1 },
    unsubscribes: 'a/b',
  },
  'unsubscribes from a wildcard, and keeps an exact filter at QoS 1': {
    has: { 'a/#': 1, 'a/b': 1 },
    unsubscribes: 'a/#',
  },
  'raises an exact filter from QoS 0 to 1, and unsubscribes from a wildcard': {
    has: { 'a/#': 1, 'a/b': 0 },
    subscribes: [['a/b', 1]],
    unsubscribes: 'a/#',
  },
  'lowers a wildcard to QoS 0, and unsubscribes from it': {
    has: { 'a/#': 1, 'a/b': 0 },
    subscribes: [['a/#', 0]],
    unsubscribes: 'a/#',
  },
  'lowers a wildcard to QoS 0, raises it again, and unsubscribes from it': {
    has: { 'a/#': 1, 'a/b': 0 },
    subscribes: [
      ['a/#', 0],
      ['a/#', 1],
    ],
    unsubscribes: 'a/#',
  },
  'replaces a wildcard with an exact filter': { has: { 'a/#': 1 }, subscribes: [['a/b', 1]], unsubscribes: 'a/#' },
  'adds a filter at QoS 1 to one at QoS 0': { has: { 'a/#': 0 }, subscribes: [['a/b', 1]] },
  'adds a filter at QoS 1 to one at QoS 0, and unsubscribes from it': {
    has: { 'a/#': 0 },
    subscribes: [['a/b', 1]],
    unsubscribes: 'a/b',
  },
  'makes its subscription exclusive': { has: { 'a/b': 1 }, subscribes: [['$exclusive/a/b', 1]] },
  'makes its subscription exclusive, and lowers it to QoS 0': {
    has: { 'a/b': 1 },
    subscribes: [['$exclusive/a/b', 0]],
  },
  'makes its subscription exclusive, and raises it to QoS 1': {
    has: { 'a/b': 0 },
    subscribes: [['$exclusive/a/b', 1]],
  },
  'makes its subscription non-exclusive, and lowers it to QoS 0': {
    has: { '$exclusive/a/b': 1 },
    subscribes: [['a/b', 0]],
  },
  'makes its subscription non-exclusive, and raises it to QoS 1': {
    has: { '$exclusive/a/b': 0 },
    subscribes: [['a/b', 1]],
  },
};

const cases = Object.entries(scenarios).flatMap(([change, scenario]) =>
  Object.entries(MOMENTS).map(([way, begin]) => ({ change, way, begin, ...scenario })),
);

it.each(cases)('A message is delivered once $way to a client that $change', async ({ begin, has, ...changes }) => {
  const [cluster, a, b, c] = await threeBrokers();
  const kept = await cluster.connect(c, durable('kept')); // so it is stored
  kept.subscribe('a/b');
  const device = await cluster.connect(b, durable('dev'));
  const subscribe = async (client: ScriptedClient, subscriptions: readonly Subscribed[] = []) => {
    for (const [topicFilter, qos] of subscriptions) {
      client.subscribe(topicFilter, { qos });
      await cluster.pass(50);
    }
  };
  await subscribe(device, Object.entries(has));
  const publisher = await cluster.connect(a, { clientId: 'p' });
  const end = begin(a, b);
  publisher.publish('a/b', 'one', { qos: 2 });
  await cluster.pass(50);
  await subscribe(device, changes.subscribes);
  if (changes.unsubscribes !== undefined) device.unsubscribe(changes.unsubscribes);
  await cluster.pass(50);
  end();
  await cluster.pass(50);
  publisher.publish('a/b', 'two', { qos: 2 });
  await cluster.pass(50);
  expect(device.payloads).toEqual(['one', 'two']);
  await cluster.close();
});

it.each(Object.entries(MOMENTS))(
  'A message is delivered once %s to a client that removes one of its subscriptions and reconnects immediately',
  async (_, begin) => {
    const [cluster, a, b] = await threeBrokers();
    const device = await cluster.connect(b, durable('dev'));
    device.subscribe('a/#', { qos: 1 });
    await cluster.pass(50);
    device.subscribe('a/b', { qos: 0 });
    const publisher = await cluster.connect(a, { clientId: 'p' });
    await cluster.pass(50);
    const end = begin(a, b);
    publisher.publish('a/b', 'one');
    await cluster.pass(50);
    device.unsubscribe('a/#');
    await cluster.pass(50);
    await cluster.during(device.drop());
    const back = await cluster.connect(b, durable('dev'));
    end();
    await cluster.pass(50);
    publisher.publish('a/b', 'two');
    await cluster.pass(50);
    expect([...device.payloads, ...back.payloads]).toEqual(['one', 'two']);
    await cluster.close();
  },
);
