// The HTTP/2 windows between nodes, which the simulation lacks. A sender that stops at a small window would be slow
// between regions.

import { afterEach, expect, it } from '@jest/globals';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { cleanUp, connect, received } from '../src/clients.js';
import { HoldingProxy } from '../src/holding-proxy.js';
import { ServingTogether } from '../src/serving-together.js';

const MIB = 1024 * 1024;
const SETTINGS = {
  'journal.replication_factor': '2',
  'mqtt.cluster.brokers': 'many',
  'mqtt.cluster.drain_delay': '0s',
};
const peers = [1];

afterEach(cleanUp);

it('brokers, appends and replication keep megabytes in flight, and transfers in both directions complete', async () => {
  await using cluster = await ServingTogether.prepare([1, 2, 3, 4]);
  await using follower = await HoldingProxy.open(cluster.grpcOf(2));
  await using broker = await HoldingProxy.open(cluster.grpcOf(3));
  const behind = ({ address }: HoldingProxy, roles: string) => ({ ...SETTINGS, roles, 'grpc.advertise': address });
  await Promise.all([
    cluster.run(1, { ...SETTINGS, roles: 'meta,journal' }, { peers }),
    cluster.run(2, behind(follower, 'journal'), { peers }),
    cluster.run(3, behind(broker, 'broker'), { peers }),
  ]);
  await cluster.run(4, { ...SETTINGS, roles: 'broker' }, { peers }); // the younger broker connects
  await cluster.expectLinks('grpc', [3, 4]);
  const older = await connect(cluster.urlOf(3), { reconnectPeriod: 0 });
  const younger = await connect(cluster.urlOf(4), { reconnectPeriod: 0 });
  const inboxes = [older, younger].map(received);
  await Promise.all([older.subscribeAsync('to/older', { qos: 1 }), younger.subscribeAsync('to/younger', { qos: 1 })]);
  const directions = [
    [older, 'to/younger'],
    [younger, 'to/older'],
  ] as const;

  // QoS 0 waits for no confirmation, so only HTTP/2 limits it.
  for (const [client, topic] of directions) {
    const collected = broker.collect(4 * MIB);
    for (let n = 0; n < 10; n++) client.publish(topic, labelledPayload(`burst ${n}`, MIB / 2), { qos: 0 });
    await collected;
    await client.publishAsync(topic, 'through', { qos: 1 });
  }

  const labels = Array.from({ length: 40 }, (_, n) => `both ways ${n}`);
  const publishMany = ([client, topic]: (typeof directions)[number]) =>
    labels.map((label) => client.publishAsync(topic, labelledPayload(label, MIB / 2), { qos: 1 }));
  await Promise.all(directions.flatMap(publishMany));
  for (const inbox of inboxes) {
    const all = await inbox.until((some) => some.filter((one) => one.startsWith('both ways')).length === labels.length);
    expect(all.map(checkedLabelOf).slice(-labels.length)).toEqual(labels);
  }

  // The record passes the proxy as an append or as a replica, whichever node writes the shard.
  const device = await connect(cluster.urlOf(4), { clientId: 'device', clean: false, reconnectPeriod: 0 });
  const inbox = received(device);
  await device.subscribeAsync('firmware', { qos: 1 });
  const collected = follower.collect(4 * MIB);
  await older.publishAsync('firmware', labelledPayload('firmware', 6 * MIB), { qos: 1 });
  await collected;
  expect((await inbox.until(({ length }) => length > 0)).map(checkedLabelOf)).toEqual(['firmware']);
}, 180_000);
