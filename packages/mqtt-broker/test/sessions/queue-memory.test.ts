// Queues and connections retain no more memory than the node counts for them.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from '@jest/globals';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { InflightByteLimiter } from '../../src/network/buffers/inflight-byte-limiter.js';
import type { MessageProperties } from '../../src/protocol/packets.js';
import { TestBroker } from '../../src/testing/index.js';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
const MESSAGES = 3000;

function usedBytes(): number {
  collect();
  collect(); // waits for the buffers of the first collection to be freed
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

const PROPERTIES: MessageProperties = {
  correlationData: Buffer.from('request'),
  userProperties: Array.from({ length: 10 }, (_, n) => [`name${n}`, `value${n}`]),
};

it.each([
  ['a session', 'alarms', undefined],
  ['a session, with properties', 'alarms', PROPERTIES],
  ['a share group [alone: beside peers its queue is in the log]', '$share/g/alarms', undefined],
])('Small messages between other traffic retain what is counted for %s', async (_, filter, properties) => {
  await using broker = await TestBroker.start({ engine: { inflightMax: 1 } });
  const stalled = await broker.connect();
  await stalled.subscribe(filter, { qos: 1 });
  // Their frames are cached in the queued message.
  const readers = [await broker.connect({ version: 4 }), await broker.connect({ version: 4 })];
  for (const reader of readers) await reader.subscribe('#', { qos: 0 });
  const publisher = await broker.connect();
  for (let n = 0; n < MESSAGES; n++) {
    publisher.publish({ topicName: 'alarms', qos: 1, payload: Buffer.from(`alarm ${n}`), properties });
    publisher.publish({ topicName: 'telemetry', qos: 0, payload: Buffer.alloc(3000, n) });
    if (n % 50 === 0) await broker.idle();
  }
  await broker.idle();
  await broker.advance('1s');
  const { queuedBytes, messagesDropped } = broker.broker.stats;
  expect(messagesDropped.queueFull).toBe(0);
  const before = usedBytes();
  stalled.link.cut();
  await broker.idle();
  const freed = before - usedBytes();
  expect(freed).toBeGreaterThan(queuedBytes / 3);
  expect(freed).toBeLessThan(queuedBytes + MiB / 4);
});

it.each([
  ['clean', {}],
  ['persistent', { cleanStart: false, properties: { sessionExpiryInterval: 60 } }],
])('Unacknowledged messages of a share group retain no other traffic in a %s session', async (_, fields) => {
  await using broker = await TestBroker.start();
  const stalled = await broker.connect({ clientId: 'stalled', keepAlive: 0, ...fields });
  await stalled.subscribe('$share/g/alarms', { qos: 1 });
  const reader = await broker.connect({ version: 4 });
  await reader.subscribe('telemetry', { qos: 0 });
  const publisher = await broker.connect();
  for (let n = 0; n < 1000; n++) {
    publisher.publish({ topicName: 'alarms', qos: 1, payload: Buffer.from(`alarm ${n}`) });
    await broker.idle();
    for (const fill of [1, 2]) publisher.publish({ topicName: 'telemetry', qos: 0, payload: Buffer.alloc(3000, fill) });
  }
  await broker.idle();
  await broker.advance('1s');
  expect(stalled.pending).toHaveLength(1000);
  const before = usedBytes();
  for (const packet of stalled.pending) if (packet.type === 'publish') stalled.puback(packet.packetId);
  await broker.idle();
  expect(before - usedBytes()).toBeLessThan(2 * MiB);
});

it('The pacing of a connection takes as little memory with high packet ids as with low ones', () => {
  const options = { clock: new ManualClock(), keepAliveMs: 60_000, earlier: { bytes: 0, ms: 0 }, isKnownSlow: false };
  const before = usedBytes();
  const pacers = Array.from({ length: 500 }, () => new InflightByteLimiter({ ...options, onLifted: () => {} }));
  for (const pacer of pacers)
    for (let packetId = 60_000; packetId < 60_100; packetId++) {
      pacer.sent(packetId, 20 * KiB);
      pacer.acknowledged(packetId);
    }
  expect((usedBytes() - before) / pacers.length).toBeLessThan(2 * KiB);
  expect(pacers.every((pacer) => pacer.admits(MiB))).toBe(true);
});
