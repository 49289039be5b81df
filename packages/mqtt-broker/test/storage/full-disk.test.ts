// How the broker frees space when storage rejects new writes.

import { afterEach, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { BESIDE_PEERS } from '../support/peers/idle-peers.js';
import { TroubledStorage } from '../support/troubled-storage.js';

let broker: TestBroker;
afterEach(() => broker.close());

const durable = (clientId: string) => ({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 1000 } });

/** Consumes and acknowledges the received messages, and returns their payloads. */
function payloads(client: TestClient): string[] {
  return client.take().flatMap((packet) => {
    if (packet.type !== 'publish') return [];
    client.puback(packet.packetId);
    return [packet.payload.toString()];
  });
}

it('Fully delivered messages are trimmed from a full disk, up to an unreleased QoS 2 packet', async () => {
  const storage = new TroubledStorage({ clock: new ManualClock() });
  broker = await TestBroker.start({ meta: createMemoryMeta(), storage, engine: { trimIntervalMs: 1000 } });
  const seen = await broker.connect(durable('seen'));
  await seen.subscribe('t', { qos: 1 });
  const publisher = await broker.connect(durable('p'));
  const once = { topicName: 't', payload: 'once', qos: 2, packetId: 7 } as const;
  for (const payload of ['0', '1', '2']) publisher.publish({ topicName: 't', payload, qos: 1 });
  publisher.publish(once);
  publisher.publish({ topicName: 't', payload: '4', qos: 1 });
  await broker.idle();
  expect(payloads(seen)).toEqual(['0', '1', '2', 'once', '4']);
  Object.assign(storage, { shards: '', trouble: 'refused' }); // all of them
  await broker.advance('3s');
  const [shard] = (await storage.listShards()).filter((id) => id.includes('/messages'));
  const kept = async () => shard && (await storage.describeShard(shard));
  expect(await kept()).toMatchObject({ logStart: 3, end: 5 });
  storage.trouble = 'none';
  await broker.advance('1s');
  expect(await kept()).toMatchObject({ logStart: 5 });
  await broker.kill();
  const again = await broker.connect(durable('p'));
  again.publish({ ...once, dup: true });
  expect(await again.receive('pubrec')).toMatchObject({ packetId: 7, reasonCode: 0 });
  expect(payloads(await broker.connect(durable('seen')))).toEqual([]);
});

it('Messages are trimmed from a full disk after a restart too, when an earlier one has an unreleased packet', async () => {
  const storage = new TroubledStorage({ clock: new ManualClock() });
  broker = await TestBroker.start({ meta: createMemoryMeta(), storage, engine: { trimIntervalMs: 10_000 } });
  const seen = await broker.connect(durable('seen'));
  await seen.subscribe('t', { qos: 1 });
  const publisher = await broker.connect(durable('p'));
  publisher.publish({ topicName: 't', payload: 'once', qos: 2 });
  await broker.idle();
  expect(payloads(seen)).toEqual(['once']);
  await broker.advance('10s');
  const [shard] = (await storage.listShards()).filter((id) => id.includes('/messages'));
  const kept = async () => shard && (await storage.describeShard(shard));
  expect(await kept()).toMatchObject({ logStart: 1, end: 1 });
  publisher.publish({ topicName: 't', payload: 'more', qos: 1 });
  await broker.idle();
  expect(payloads(seen)).toEqual(['more']);
  await broker.advance('2s');
  await broker.kill();
  expect(await kept()).toMatchObject({ logStart: 1, end: 2 });
  Object.assign(storage, { shards: '', trouble: 'refused' }); // all of them
  await broker.advance(BESIDE_PEERS ? '20s' : '10s'); // a cluster trims one interval later
  expect(await kept()).toMatchObject({ logStart: 2 });
});
