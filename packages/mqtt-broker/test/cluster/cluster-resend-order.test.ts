// Only QoS 2 messages stay in flight when a session's broker crashes. They must stay in order with those at QoS 1.

import { afterEach, expect, it, jest } from '@jest/globals';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

const QOS = [1, 2, 1, 1, 2, 2, 1] as const;
const ALL = QOS.map((_, n) => String(n));
let running: Cluster;

afterEach(() => running.close());

async function withUnacknowledged(topicFilter: string, publisherShards = 1) {
  const [cluster, a, b, c] = await threeBrokers({ streams: ['s s/#'], publisherShards });
  running = cluster;
  const device = await cluster.connect(b, durable('device', { acks: 'manual' }));
  device.subscribe(topicFilter, { qos: 2 });
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  await cluster.pass(50);
  for (const [n, qos] of QOS.entries()) publisher.publish(topicFilter.slice(-3), String(n), { qos });
  await cluster.pass(1500);
  expect(device.payloads).toEqual(ALL);
  return { cluster, a, b, c, device };
}

const CHANGES: Record<string, (cluster: Cluster, life: Life) => unknown> = {
  migration: () => {},
  crash: (cluster, life) => cluster.kill(life),
  stop: (cluster, life) => cluster.stop(life),
};

it.each(
  ['t/1', 's/1', '$replay/earliest/s/1'].flatMap((filter) =>
    Object.keys(CHANGES).flatMap((change) => [1, 20].map((window) => [filter, change, window] as const)),
  ),
)('%s is resent in order after a %s, with a window of %i [MQTT-4.4.0-1]', async (filter, change, receiveMaximum) => {
  const { cluster, b, c, device } = await withUnacknowledged(filter, receiveMaximum === 1 ? 3 : 1);
  await CHANGES[change]?.(cluster, b);
  const resumed = await cluster.connect(c, durable('device', { receiveMaximum }));
  for (let step = 0; step < 10; step++) await cluster.pass(20);
  expect(resumed.payloads).toEqual(ALL);
  const handshakes = ({ received }: typeof device) =>
    received.flatMap(({ qos, packetId }) => (qos === 2 ? packetId : []));
  expect(handshakes(resumed)).toEqual(handshakes(device));
  expect(resumed.received.every(({ dup, qos }) => dup || qos === 1)).toBe(true);
});

it.each(['t/1', '$replay/earliest/s/1'])('%s keeps its order if the resends are interrupted', async (filter) => {
  const { cluster, a, c } = await withUnacknowledged(filter);
  for (const [life, receiveMaximum] of [
    [c, 1],
    [c, 3],
    [a, 2],
    [c, 20],
  ] as const) {
    const resumed = await cluster.connect(life, durable('device', { receiveMaximum, acks: 'manual' }));
    await cluster.pass(50);
    expect(resumed.payloads).toEqual(ALL.slice(0, receiveMaximum));
  }
});

it.each(Object.keys(CHANGES))('resends an expired message after a %s only at QoS 2', async (change) => {
  const [cluster, a, b, c] = await threeBrokers();
  running = cluster;
  const device = await cluster.connect(b, durable('device', { acks: 'manual' }));
  device.subscribe('t/1', { qos: 2 });
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  await cluster.pass(50);
  for (const qos of [1, 2] as const)
    publisher.publish('t/1', `${qos}`, { qos, properties: { messageExpiryInterval: 1 } });
  await cluster.pass(1500);
  expect(device.payloads).toEqual(['1', '2']);
  await CHANGES[change]?.(cluster, b);
  const resumed = await cluster.connect(c, durable('device'));
  await cluster.pass(200);
  expect(resumed.payloads).toEqual(['2']);
});

it('resends a QoS 2 message whose subscription has ended [MQTT-4.4.0-1]', async () => {
  const { cluster, b, c, device } = await withUnacknowledged('t/1');
  device.unsubscribe('t/1');
  await cluster.pass(50);
  cluster.kill(b);
  const resumed = await cluster.connect(c, durable('device'));
  await cluster.pass(50);
  expect(resumed.payloads).toEqual(['1', '4', '5']);
});

it('resends from the page that it reads anyway', async () => {
  const { cluster, c } = await withUnacknowledged('t/1');
  const read = jest.spyOn(c.storage, 'read');
  const resumed = await cluster.connect(c, durable('device'));
  await cluster.pass(50);
  expect([resumed.payloads, read.mock.calls.length <= 1]).toEqual([ALL, true]);
});
