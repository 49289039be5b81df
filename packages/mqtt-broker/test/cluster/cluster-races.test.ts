// A client acts on one broker while a message from another broker is in flight.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(() => cluster.close());

/** `on` is published to `state/1`, and is retained when the returned function is called. */
async function retainLater(qos: 0 | 1): Promise<() => void> {
  let store = () => {};
  a.storage.appendsWaitFor = new Promise((resolve) => {
    store = resolve;
  });
  const publisher = await cluster.connect(a, { clientId: 'p' });
  publisher.publish('state/1', 'on', { retain: true, qos });
  return store;
}

it('A message that is being retained reaches a client that subscribes on another broker', async () => {
  const store = await retainLater(0);
  const reader = await cluster.connect(b, { clientId: 'r' });
  reader.subscribe('state/+');
  await cluster.pass(50);
  expect([reader.log, reader.payloads]).toEqual([['suback 1 0x01'], []]);
  store();
  await cluster.pass(50);
  expect(reader.payloads).toEqual(['on']);
});

// a subscriber waits a second
it.each([
  [1, 50],
  [1, 1500],
  [0, 50],
] as const)('The message follows a QoS %i session that migrates after SUBACK, stored %i ms later', async (qos, ms) => {
  const store = await retainLater(0);
  const device = await cluster.connect(b, durable('dev'));
  device.subscribe('state/+', { qos });
  await cluster.pass(50);
  const moved = await cluster.connect(c, durable('dev'));
  await cluster.pass(ms);
  expect([device.log, device.payloads, moved.payloads]).toEqual([[`suback 1 0x0${qos}`], [], []]);
  store();
  for (let i = 0; i < 3; i++) await cluster.pass(500); // until the next check of whether it is stored
  expect([device.payloads, moved.payloads]).toEqual([[], ['on']]);
});

it('The message is redelivered if its session migrates before it was acknowledged', async () => {
  const store = await retainLater(1);
  const device = await cluster.connect(b, durable('dev', { acks: 'manual' }));
  device.subscribe('state/+');
  await cluster.pass(50);
  store();
  await cluster.pass(50);
  const moved = await cluster.connect(c, durable('dev'));
  await cluster.pass(50);
  expect([device.payloads, moved.payloads]).toEqual([['on'], ['on']]);
});

it('A message reaches a session that raises the QoS of its subscription at that moment', async () => {
  const device = await cluster.connect(b, durable('dev'));
  device.subscribe('t', { qos: 0 });
  const publisher = await cluster.connect(a, { clientId: 'p' });
  await cluster.pass(50);
  device.subscribe('t', { qos: 1 });
  publisher.publish('t', 'one', { qos: 1 });
  await cluster.pass(50);
  expect(publisher.log).toContain('puback 1 0x00');
  expect(device.payloads).toEqual(['one']);
});
