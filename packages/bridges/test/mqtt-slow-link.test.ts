import { Duplex } from 'node:stream';
import { expect, it } from '@jest/globals';
import type { BridgeSettings } from '../src/index.js';
import { TwoBrokers, taken } from './two-brokers.js';

/** It takes 150 s on the link. */
const LARGE = Buffer.alloc(300 * 1024);
const BYTES_PER_SECOND = 2048;
const ROUTES = { out: ['up/#'], in: ['down/#'] };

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
  ['up', 1, 'live'],
  ['up', 0, 'live'],
  ['up', 1, 'queued'],
  ['down', 1, 'live'],
  ['down', 1, 'queued'],
] as const)('a large message gets the time that it needs: %s, QoS %i, %s', async (way, qos, when) => {
  await using two = await TwoBrokers.start();
  const [source, target] = way === 'up' ? [two.edge, two.cloud] : [two.cloud, two.edge];
  const reader = await target.connect({ keepAlive: 0 });
  await reader.subscribe(`${way}/large`);
  const link = await startOnSlowLink(two);
  if (when === 'queued') link.connections.pop()?.destroy();
  await source.broker.publish({ topicName: `${way}/large`, payload: LARGE, qos });
  await two.edge.broker.publish({ topicName: 'up/small', payload: 'alarm', qos: 1 });
  await two.advance(200_000);
  expect([taken(reader).length, link.connections.length, two.bridge.state.kind]).toEqual([1, 1, 'connected']);
});

it.each([
  ['many small messages', 300, 1024, 90_000],
  ['a large message', 1, 116 * 1024, 240_000],
])('a dead link is detected with %s in flight', async (_, count, bytes, withinMs) => {
  await using two = await TwoBrokers.start();
  const link = await startOnSlowLink(two);
  await two.edge.broker.publish({ topicName: 'up/earlier', payload: LARGE });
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
  line.cork();
  for (let n = 0; n < 1000 && !bridge.shortfall?.droppedQos0Messages; n++) {
    await two.edge.broker.publish({ topicName: 'up/flood', payload: LARGE });
    await two.advance(100);
  }
  await two.edge.broker.publish({ topicName: 'up/state', payload: LARGE, retain: true });
  await two.advance(1000);
  expect(bridge.shortfall?.droppedQos0Messages).toBe(2);
  line.uncork();
  for (let second = 0; second < 5; second++) await two.advance(1000);
  expect(two.cloud.broker.admin.topic('up/state').retained).toBeDefined();
});
