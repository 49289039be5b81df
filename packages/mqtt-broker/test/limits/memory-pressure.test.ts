// A memory alarm refuses new state, but destroys none.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';

let cluster: Cluster;
let broker: Life;
beforeEach(async () => {
  cluster = new Cluster();
  broker = await cluster.start(1);
});
afterEach(() => cluster.close());

it.each([
  ['high', 4, 1, 1000, 2],
  ['critical', 4, 1, 258, 258],
  ['critical', 5, 0, 1000, 2],
  ['critical', 5, 1, 258, 258],
] as const)(
  'at %s, an update by version %d at QoS %d to %d bytes leaves %d',
  async (level, version, qos, sent, bytes) => {
    const client = await cluster.connect(broker, { clientId: 'c', version });
    client.publish('known', 'on', { retain: true });
    await cluster.pass(100);
    cluster.memoryPressure.set(1, level);
    for (const topic of ['known', 'new']) client.publish(topic, 'x'.repeat(sent), { retain: true, qos });
    await cluster.pass(100);
    cluster.memoryPressure.clear();
    const reader = await cluster.connect(broker, { clientId: 'reader' });
    reader.subscribe('+');
    await cluster.pass(100);
    expect(reader.received.map(({ topic, payload }) => [topic, payload.length])).toEqual([['known', bytes]]);
  },
);

it.each([1, 2])('Clean Start on node %d replaces a session with one of the same size', async (node) => {
  const target = node === 1 ? broker : await cluster.start(node);
  const device = durable('device', { cleanStart: true });
  (await cluster.connect(broker, device)).subscribe('commands');
  await cluster.pass(100);
  cluster.memoryPressure.set(1, 'high').set(2, 'high');
  const back = await cluster.connect(target, device);
  for (const filter of ['commands', 'more']) back.subscribe(filter);
  await cluster.pass(100);
  const subacks = back.log.filter((line) => line.startsWith('suback')).sort();
  expect(subacks.map((line) => line.endsWith('97'))).toEqual([false, true]);
  await expect(cluster.connect(target, { ...device, clientId: 'new' })).rejects.toThrow('low on memory');
});

it('a delayed will is retained if it was stored before the alarm, and otherwise waits for its end', async () => {
  const connect = (name: string) =>
    cluster.connect(broker, {
      clientId: name,
      will: { ...will(name), topicName: name, retain: true, delaySeconds: 1 },
    });
  const retained = async (clientId: string): Promise<string[]> => {
    for (let i = 0; i < 24; i++) await cluster.pass(250);
    cluster.memoryPressure.clear();
    const reader = await cluster.connect(broker, { clientId });
    reader.subscribe('#');
    await cluster.pass(100);
    return reader.payloads.toSorted();
  };
  const [before, during] = [await connect('before'), await connect('during')];
  await cluster.during(before.drop());
  cluster.memoryPressure.set(1, 'high');
  await cluster.during(during.drop());
  expect(await retained('first')).toEqual(['before']);
  expect(await retained('second')).toEqual(['before', 'during']);
});

it.each(['high', 'critical'] as const)(
  'at %s, bridges, due delayed messages and the will of a known topic are retained',
  async (level) => {
    const reader = await cluster.connect(broker, { clientId: 'reader' });
    const device = await cluster.connect(broker, { clientId: 'device', will: { ...will('will'), retain: true } });
    const stranger = await cluster.connect(broker, {
      clientId: 'stranger',
      will: { ...will('unknown'), topicName: 'unknown', retain: true },
    });
    device.publish('wills', 'online', { retain: true });
    device.publish('due', 'due', { retain: true, terms: { delaySeconds: 1 } });
    await cluster.pass(100);
    cluster.memoryPressure.set(1, level);
    const bridge = await cluster.connect(broker, durable('$bridge/cloud', { version: 5 }));
    bridge.publish('in/new', 'bridged', { retain: true, qos: 1 });
    device.publish('new', 'refused', { retain: true, qos: 1 });
    await cluster.during(device.drop());
    await cluster.during(stranger.drop());
    for (let i = 0; i < 10; i++) await cluster.pass(250);
    cluster.memoryPressure.clear();
    reader.subscribe('#');
    await cluster.pass(100);
    expect(reader.payloads.toSorted()).toEqual(['bridged', 'due', 'will']);
  },
);
