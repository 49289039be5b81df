// Streams in a cluster: every broker can read the whole stream, regardless of where it was published.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import { type Cluster, hold, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const STREAMS = ['sensors sensors/#'];

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers({ streams: STREAMS });
});

afterEach(() => cluster.close());

async function say(life: Life, payloads: readonly string[]): Promise<void> {
  const publisher = await cluster.connect(life, { clientId: `p${life.node}` });
  for (const payload of payloads) publisher.publish('sensors/1', payload, { qos: 1 });
  await cluster.pass(50);
}

it('a replay gets the messages of all brokers, from before and after its start, and continues after its broker crashed', async () => {
  await say(a, ['1', '2']);
  await say(b, ['3']);
  const reader = await cluster.connect(c, durable('reader'));
  reader.subscribe('$replay/earliest/sensors/#');
  await cluster.pass(50);
  await say(a, ['4']);
  await say(b, ['5']);
  expect(reader.payloads).toEqual(['1', '2', '3', '4', '5']);
  await cluster.pass(1_000);
  cluster.kill(c);
  await say(a, ['6']);
  const again = await cluster.connect(b, durable('reader'));
  await cluster.pass(50);
  await say(b, ['7']);
  expect(again.payloads).toEqual(['6', '7']);
  const moved = await cluster.connect(a, durable('reader'));
  await say(b, ['8']);
  expect(moved.payloads).toEqual(['8']);
});

it('a replay continues on another broker that cannot read its cursor at first', async () => {
  const reader = await cluster.connect(a, durable('reader'));
  reader.subscribe('$replay/earliest/sensors/#');
  await cluster.pass(50);
  await say(c, ['1']);
  await cluster.during(reader.disconnect());
  await say(c, ['2']);
  const { committedOffsets } = b.storage;
  b.storage.committedOffsets = () => Promise.reject(new StorageError('UNAVAILABLE', 'failure injected by a test'));
  const moved = await cluster.connect(b, durable('reader'));
  await cluster.pass(100);
  b.storage.committedOffsets = committedOffsets;
  await cluster.pass(1_100);
  expect([moved.sessionPresent, moved.payloads]).toEqual([true, ['2']]);
  expect(a.engine.stats.sessions).toBe(0); // it has learned which broker owns the session
});

it('a replay repeats nothing on another broker if its cursor was still being written when its client left', async () => {
  const reader = await cluster.connect(a, durable('reader'));
  reader.subscribe('$replay/earliest/sensors/#');
  await cluster.pass(1_000);
  const commit = a.storage.commitOffsets.bind(a.storage);
  let goOn = () => {};
  const held = new Promise<void>((resolve) => (goOn = resolve));
  a.storage.commitOffsets = (...given) => held.then(() => commit(...given));
  await say(b, ['1', '2']);
  expect(reader.payloads).toEqual(['1', '2']);
  const left = reader.disconnect();
  const moving = cluster.connect(b, durable('reader'));
  await cluster.pass(100);
  goOn();
  await cluster.during(left);
  const moved = await moving;
  await say(c, ['3']);
  expect([moved.sessionPresent, moved.payloads]).toEqual([true, ['3']]);
});

/** Returns the messages in arrival order, with their user properties and subscription identifiers. */
const described = ({ received }: ScriptedClient) =>
  received.map(({ payload, packetId, dup, properties }) => [
    payload,
    packetId,
    dup,
    properties?.userProperties?.map((property) => property.join(' ')),
    properties?.subscriptionIdentifiers,
  ]);

it.each(['here', 'at another broker', 'after a restart'])(
  'a QoS 2 replay resends unacknowledged messages, without duplicates: %s',
  async (where) => {
    const options = durable('reader', { acks: 'manual', receiveMaximum: 3 });
    const reader = await cluster.connect(a, options);
    reader.subscribe('$replay/earliest/sensors/#', { qos: 2, identifier: 7 });
    await cluster.pass(50);
    const publisher = await cluster.connect(b, { clientId: 'p' });
    for (const n of [0, 1, 2, 3]) publisher.publish('sensors/1', `${n}`, { qos: 2 });
    await cluster.pass(100);
    const [first, second, third] = reader.received;
    expect(reader.payloads).toEqual(['0', '1', '2']);
    reader.link.onPubrec(first?.packetId ?? 0, 0);
    await cluster.pass(50);
    await cluster.during(reader.drop());
    if (where === 'after a restart') {
      await cluster.stop(a);
      a = await cluster.start(1);
    }
    const back = await cluster.connect(where === 'at another broker' ? c : a, options);
    await cluster.pass(100);
    expect(back.log).toEqual([`pubrel ${first?.packetId} 0x00`]);
    const resentOffsets = [second, third].map((one, i) => [
      one?.payload,
      one?.packetId,
      true,
      [`stream-offset ${i + 1}`],
      [7],
    ]);
    expect(described(back)).toEqual(resentOffsets);
    back.link.onPubcomp(first?.packetId ?? 0, 0);
    await cluster.pass(100);
    expect(described(back).slice(2)).toEqual([['3', expect.any(Number), false, ['stream-offset 3'], [7]]]);
  },
);

it('a QoS 2 replay sends a message once if its packet id was being written when the client moved to another broker', async () => {
  const reader = await cluster.connect(a, durable('reader'));
  reader.subscribe('$replay/earliest/sensors/#', { qos: 2 });
  await cluster.pass(1_000);
  let written = () => {};
  a.storage.appendsWaitFor = new Promise((resolve) => (written = resolve));
  const publisher = await cluster.connect(b, { clientId: 'p' });
  publisher.publish('sensors/1', '0', { qos: 2 });
  await cluster.pass(100);
  const left = reader.drop();
  const moving = cluster.connect(c, durable('reader'));
  await cluster.pass(100);
  written();
  await cluster.during(left);
  const moved = await moving;
  await cluster.pass(100);
  expect([reader.payloads, moved.payloads]).toEqual([[], ['0']]);
});

it('a QoS 2 replay sends a message once if its packet id could not be written before the client left', async () => {
  const reader = await cluster.connect(a, durable('reader'));
  reader.subscribe('$replay/earliest/sensors/#', { qos: 2 });
  await cluster.pass(1_000);
  a.storage.failAppends = 'UNAVAILABLE';
  const publisher = await cluster.connect(b, { clientId: 'p' });
  publisher.publish('sensors/1', '0', { qos: 2 });
  await cluster.pass(100);
  const moved = await cluster.connect(c, durable('reader'));
  await cluster.pass(100);
  expect([reader.payloads, moved.payloads]).toEqual([[], ['0']]);
});

it('consume() returns the same messages on each broker', async () => {
  await say(a, ['1']);
  const loops = [a, b, c].map(({ engine }) => engine.consume('sensors/+', { from: 'earliest' }));
  await say(b, ['2']);
  for (const loop of loops) {
    const found = [await loop.next(), await loop.next()];
    expect(found.map(({ value }) => value?.payload.toString())).toEqual(['1', '2']);
    await loop.return();
  }
});

it('a subscriber gets each message once when both a stream and its persistent session store it', async () => {
  const readers = [await cluster.connect(b, { clientId: 'live' }), await cluster.connect(c, durable('kept'))];
  for (const reader of readers) reader.subscribe('sensors/+', { qos: 2 });
  await cluster.pass(50);
  const publisher = await cluster.connect(a, { clientId: 'p' });
  for (const qos of [0, 1, 2] as const) publisher.publish('sensors/1', `${qos}`, { qos });
  await cluster.pass(100);
  for (const { payloads } of readers) expect([...payloads].sort()).toEqual(['0', '1', '2']);
});

it('a new stream starts after one full stop, even if the last broker could not announce its shutdown', async () => {
  const changed = { streams: ['logs logs/#', ...STREAMS] };
  for (const life of [a, b]) await cluster.stop(life);
  cluster.kill(c);
  const started = (await Promise.all([1, 2, 3].map((node) => cluster.start(node, changed)))) as [Life, Life, Life];
  await cluster.pass(1_000);
  const publisher = await cluster.connect(started[0], { clientId: 'p' });
  publisher.publish('logs/1', 'kept');
  await cluster.pass(100);
  for (const { engine } of started) {
    const loop = engine.consume('logs/#', { from: 'earliest' });
    expect((await loop.next()).value?.payload.toString()).toBe('kept');
    await loop.return();
  }
});

it('brokers that start at the same time with different streams give them different slots', async () => {
  for (const life of [a, b, c]) await cluster.stop(life);
  const started = await Promise.all(['x x/#', 'y y/#'].map((stream, i) => cluster.start(i + 1, { streams: [stream] })));
  const shards = await cluster.listShards('mqtt/default/streams/');
  expect(new Set(shards.map((name) => name.split('/').at(-1)?.split('-')[0])).size).toBe(shards.length);
  const [one, other] = started as [Life, Life];
  const reader = await cluster.connect(one, durable('reader'));
  reader.subscribe('#');
  await cluster.pass(50);
  const publisher = await cluster.connect(other, { clientId: 'p' });
  for (const topic of ['x/1', 'y/1']) publisher.publish(topic, topic);
  await cluster.pass(100);
  const moved = await cluster.connect(other, durable('reader'));
  await cluster.pass(50);
  expect([[...reader.payloads].sort(), moved.payloads]).toEqual([['x/1', 'y/1'], []]);
});

it('consume() until now includes what a peer has acknowledged, although the feed lags', async () => {
  hold(c, 'endsWaitFor');
  await say(a, ['1', '2']);
  const consume = async () => {
    const payloads: string[] = [];
    for await (const { payload } of c.engine.consume('sensors/#', { from: 'earliest', until: 'now' }))
      payloads.push(String(payload));
    return payloads;
  };
  expect(await cluster.during(consume())).toEqual(['1', '2']);
});
