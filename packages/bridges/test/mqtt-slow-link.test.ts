import { Duplex } from 'node:stream';
import { expect, it, jest } from '@jest/globals';
import { labelledPayload, labelOf } from '@robustmq/stdx/internal/payloads';
import type { BridgeSettings } from '../src/index.js';
import { PoisonDetector } from '../src/mqtt/poison-messages.js';
import { TwoBrokers, taken } from './two-brokers.js';

/** It takes 150 s on the link. */
const LARGE_BYTES = 300 * 1024;
const LARGE = labelledPayload('large', LARGE_BYTES);
const BYTES_PER_SECOND = 2048;
const ROUTES = { out: ['up/#'], in: ['down/#'] };

const labelsAt = (reader: Parameters<typeof taken>[0]): string[] =>
  taken(reader).map(({ payload }) => labelOf(payload));

/** Starts a bridge whose writes disappear into an unlimited socket buffer. */
async function startOnSlowLink(two: TwoBrokers, settings: Partial<BridgeSettings> = {}) {
  const link = { isDead: false, connections: [] as Duplex[] };
  const dial = async () => {
    if (link.isDead) throw new TypeError('the network is down');
    const far = two.cloud.openStream();
    const buffers = { up: Buffer.alloc(0), down: Buffer.alloc(0) };
    const near = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        buffers.up = Buffer.concat([buffers.up, chunk]);
        done();
      },
    });
    far.on('data', (chunk: Buffer) => {
      buffers.down = Buffer.concat([buffers.down, chunk]);
    });
    const carry = () => {
      if (near.destroyed) return void far.destroy();
      two.clock.setTimer(1000, carry);
      if (link.isDead) return;
      const { up, down } = buffers;
      Object.assign(buffers, { up: up.subarray(BYTES_PER_SECOND), down: down.subarray(BYTES_PER_SECOND) });
      if (up.length > 0 && far.writable) far.write(up.subarray(0, BYTES_PER_SECOND));
      if (down.length > 0) near.push(down.subarray(0, BYTES_PER_SECOND));
    };
    carry();
    link.connections.push(near);
    return near;
  };
  await two.startBridge({ ...ROUTES, ...settings }, { dial });
  await two.advance(10_000);
  return link;
}

it.each([
  ['up', 1, 'live', 2],
  ['up', 0, 'live', 1],
  ['up', 1, 'queued', 2],
  ['down', 1, 'live', 1],
  ['down', 1, 'queued', 1],
] as const)(
  'a large message gets the time that it needs: %s, QoS %i, %s, in attempt %i',
  async (way, qos, when, attempts) => {
    await using two = await TwoBrokers.start();
    const [source, target] = way === 'up' ? [two.edge, two.cloud] : [two.cloud, two.edge];
    const reader = await target.connect({ keepAlive: 0 });
    await reader.subscribe(`${way}/large`);
    const link = await startOnSlowLink(two);
    if (when === 'queued') link.connections.pop()?.destroy();
    await source.broker.publish({ topicName: `${way}/large`, payload: LARGE, qos });
    await two.edge.broker.publish({ topicName: 'up/small', payload: 'alarm', qos: 1 });
    await two.advance(100_000 + attempts * 100_000);
    expect([labelsAt(reader), link.connections.length, two.bridge.state.kind]).toEqual([
      ['large'],
      attempts,
      'connected',
    ]);
  },
);

it.each([
  [1, 2],
  [0, 1],
])('a backlog of large messages with max_qos = %i needs %i connections', async (max_qos, connections) => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('up/#');
  const link = await startOnSlowLink(two, { max_qos });
  const labels = ['1', '2', '3', '4'];
  for (const label of labels)
    await two.edge.broker.publish({ topicName: 'up/large', payload: labelledPayload(label, LARGE_BYTES), qos: 1 });
  await two.advance(750_000);
  expect([labelsAt(reader), link.connections.length]).toEqual([labels, connections]);
});

it('the extra time survives a reconnect and a smaller message that is quick', async () => {
  await using two = await TwoBrokers.start();
  const link = await startOnSlowLink(two);
  const upload = async (payload: string, ms: number) => {
    await two.edge.broker.publish({ topicName: 'up/large', payload, qos: 1 });
    await two.advance(ms);
  };
  await upload(LARGE, 300_000);
  await upload(labelledPayload('smaller', 20_000), 20_000);
  link.connections.pop()?.destroy();
  await upload(LARGE, 200_000);
  expect([two.bridge.stats.sent, link.connections.length]).toEqual([3, 2]);
  expect(two.logged.join()).toContain('it is resent with more time');
});

it('an attempt without the extra time counts against no message', async () => {
  await using two = await TwoBrokers.start();
  using onDisconnect = jest.spyOn(PoisonDetector.prototype, 'onDisconnect');
  const link = await startOnSlowLink(two, { keep_alive_seconds: 10 });
  await two.edge.broker.publish({ topicName: 'up/large', payload: LARGE, qos: 1 });
  await two.advance(20_000);
  expect([link.connections[0]?.destroyed, onDisconnect.mock.calls]).toEqual([true, []]);
});

it.each(['live', 'queued'])('QoS 0 messages behind a large %s message arrive', async (when) => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('up/reading');
  const link = await startOnSlowLink(two);
  const publishReading = async (n: number) => {
    await two.edge.broker.publish({ topicName: 'up/reading', payload: `${n}`, qos: 0 });
    await two.advance(10_000);
  };
  await publishReading(0);
  if (when === 'queued') link.connections.pop()?.destroy();
  await two.edge.broker.publish({ topicName: 'up/large', payload: LARGE, qos: 1 });
  await two.advance(10_000);
  for (let n = 1; n < 20; n++) await publishReading(n);
  expect([taken(reader).length, link.connections.length]).toEqual([20, 1]);
});

it.each([
  ['many small messages', 300, 1024, 'up/earlier', 90_000],
  ['a large message', 1, 116 * 1024, 'unrouted', 90_000],
  ['a large message, on a bridge that carries QoS 0,', 1, 116 * 1024, 'up/earlier', 240_000],
])('a dead link is detected with %s in flight', async (_, count, bytes, earlierTopic, withinMs) => {
  await using two = await TwoBrokers.start();
  const link = await startOnSlowLink(two);
  await two.edge.broker.publish({ topicName: earlierTopic, payload: LARGE, qos: 0 });
  await two.advance(160_000);
  link.isDead = true;
  for (let n = 0; n < count; n++)
    await two.edge.broker.publish({ topicName: 'up/a', payload: Buffer.alloc(bytes), qos: 1 });
  expect(link.connections[0]?.destroyed).toBe(false);
  await two.advance(withinMs);
  expect(link.connections[0]?.destroyed).toBe(true);
});

it('a close during an upload names keep_alive, and not the QoS', async () => {
  await using two = await TwoBrokers.start();
  const link = await startOnSlowLink(two, { in: [] });
  await two.edge.broker.publish({ topicName: 'up/large', payload: LARGE, qos: 1 });
  for (let second = 0; second < 20; second++) {
    await two.advance(1000);
    if (two.bridge.state.kind === 'connected') link.connections.at(-1)?.push(null);
  }
  expect(link.connections.length).toBeGreaterThan(2);
  expect(two.logged.join()).toContain('set keep_alive');
  expect(two.logged.join()).not.toMatch(/qos/i);
});

it('QoS 0 that a full link drops is counted, and its retained value follows', async () => {
  await using two = await TwoBrokers.start();
  const line = two.cloud.openStream();
  const bridge = await two.startBridge(ROUTES, { dial: async () => line });
  await two.advance(5000);
  const device = await two.edge.connect(); // the application's own calls would wait for the link first
  line.cork();
  for (let n = 0; n < 1000 && !bridge.shortfall?.droppedQos0Messages; n++) {
    device.publish({ topicName: 'up/flood', payload: LARGE, qos: 0 });
    await two.advance(100);
  }
  device.publish({ topicName: 'up/state', payload: LARGE, retain: true, qos: 0 });
  await two.advance(1000);
  expect(bridge.shortfall?.droppedQos0Messages).toBe(2);
  line.uncork();
  for (let second = 0; second < 5; second++) await two.advance(1000);
  expect(two.cloud.running.admin.topic('up/state').retained).toBeDefined();
});

/** Starts a bridge whose socket is full while it sends a large message, which takes 30 s. Publishes the messages. */
async function sendThroughSmallSocket(two: TwoBrokers, messages: readonly (readonly [Buffer | string, 0 | 1])[]) {
  const connections: Duplex[] = [];
  const dial = async () => {
    const far = two.cloud.openStream();
    const write = (chunk: Buffer, _: unknown, done: () => void): void => {
      const rest = chunk.subarray(LARGE_BYTES / 30);
      if (!near.destroyed) far.write(chunk.subarray(0, LARGE_BYTES / 30));
      if (rest.length === 0) done();
      else two.clock.setTimer(1000, () => write(rest, _, done));
    };
    const near = new Duplex({ read: () => {}, write });
    far.on('data', (chunk: Buffer) => near.push(chunk));
    connections.push(near);
    return near;
  };
  await two.startBridge({ out: ['up/#'], keep_alive_seconds: 10 }, { dial });
  for (const [payload, qos] of messages) {
    await two.edge.broker.publish({ topicName: 'up/x', payload, qos });
    await two.idle();
  }
  return connections;
}

const BEHIND_LARGE = [
  [LARGE, 1],
  ['alarm', 1],
  ['first', 0],
  ['second', 0],
  ['third', 0],
] as const;

it('the first QoS 0 messages of a bridge arrive behind a large message that fills the socket', async () => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('up/#');
  const connections = await sendThroughSmallSocket(two, BEHIND_LARGE);
  await two.advance(100_000);
  expect([labelsAt(reader), connections.length]).toEqual([['large', 'alarm', 'first', 'second', 'third'], 1]);
});

it('QoS 0 messages that the bridge has not read when its connection ends count as dropped', async () => {
  await using two = await TwoBrokers.start();
  const [connection] = await sendThroughSmallSocket(two, BEHIND_LARGE);
  connection?.destroy();
  await two.idle();
  expect(two.bridge.shortfall?.droppedQos0Messages).toBe(3);
});
