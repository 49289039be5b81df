// A storage write fails, or its outcome is unknown, in the middle of a handshake.

import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const persistent = (clientId: string) => ({
  clientId,
  cleanStart: false,
  keepAlive: 0,
  properties: { sessionExpiryInterval: 3600 },
});
const payloadsOf = ({ pending }: TestClient) =>
  pending.flatMap((packet) => (packet.type === 'publish' ? [String(packet.payload)] : []));

async function subscribeOffline(broker: TestBroker): Promise<void> {
  const subscriber = await broker.connect(persistent('subscriber'));
  await subscriber.subscribe('#', { qos: 2 });
  subscriber.disconnect();
  await subscriber.closed;
}

it('a QoS 2 delivery resumes with the next connection after the session log failed', async () => {
  await using broker = await TestBroker.start();
  await subscribeOffline(broker);
  await broker.broker.publish({ topicName: 't', payload: 'queued', qos: 2 });
  broker.failAppends('UNAVAILABLE');
  const first = await broker.connect(persistent('subscriber'));
  await broker.advance('1m');
  expect([first.isOpen, payloadsOf(first)]).toEqual([false, []]);
  broker.failAppends(undefined);
  const second = await broker.connect(persistent('subscriber'));
  await broker.idle();
  expect(payloadsOf(second)).toEqual(['queued']);
});

it('a QoS 2 message that may have been stored is not rejected, because the client would publish it a second time', async () => {
  await using broker = await TestBroker.start();
  await subscribeOffline(broker);
  const device = await broker.connect(persistent('device'));
  const append = jest.spyOn(broker.storage, 'append').mockRejectedValue(new StorageError('FAILED', 'a sync failed'));
  device.publish({ topicName: 't', qos: 2 });
  await broker.advance('2m');
  append.mockRestore();
  expect(device.pending.map(({ type }) => type)).toEqual(['disconnect']);
});

it('a message that follows a rejected one is rejected too, so that a retry keeps their order', async () => {
  const clock = new ManualClock();
  const slow = new MemoryShardStorage({ clock });
  await using broker = await TestBroker.start({ clock, storages: { slow }, engine: { storageRules: ['slow slow/#'] } });
  await subscribeOffline(broker);
  const device = await broker.connect();
  // The first acknowledgement is delayed, so the client has not seen the refusal when it sends the third message.
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const append = slow.append.bind(slow);
  jest.spyOn(slow, 'append').mockImplementationOnce((...given) => released.then(() => append(...given)));
  device.publish({ topicName: 'slow/a', qos: 1 });
  await broker.idle();
  jest.spyOn(broker.storage, 'append').mockRejectedValueOnce(new StorageError('DISK_FULL', 'no space'));
  for (const payload of ['refused', 'next']) {
    device.publish({ topicName: 't', payload, qos: 1 });
    await broker.idle();
  }
  release();
  await broker.idle();
  const subscriber = await broker.connect(persistent('subscriber'));
  await broker.idle();
  expect(payloadsOf(subscriber)).toEqual(['']);
});

it('a delayed message of QoS 0 is removed before it is published, so that a crash cannot repeat it', async () => {
  await using broker = await TestBroker.start();
  const client = await broker.connect();
  await client.subscribe('t');
  client.publish({ topicName: '$delayed/5/t', payload: 'once' });
  await broker.idle();
  const release = broker.holdAppends();
  await broker.advance('6s');
  const beforeRemoval = payloadsOf(client);
  release();
  await broker.idle();
  expect([beforeRemoval, payloadsOf(client)]).toEqual([[], ['once']]);
});
