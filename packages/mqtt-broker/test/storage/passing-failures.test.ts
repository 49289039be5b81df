// A library must not resend a rejected packet [MQTT-4.4.0-2], so a failure that will pass closes its connection.

import { describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import { BRIDGE_PATH } from '../../src/protocol/bridge-loop-detection.js';
import { PUBLISHER_PROPERTY } from '../../src/protocol/worker-protocol.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const persistent = (clientId: string) => ({
  clientId,
  cleanStart: false,
  keepAlive: 0,
  properties: { sessionExpiryInterval: 3600 },
});
const answersOf = (client: TestClient) =>
  client.pending.flatMap((packet) => ('reasonCode' in packet ? [`${packet.type} ${packet.reasonCode}`] : []));
const payloadsOf = ({ pending }: TestClient) =>
  pending.flatMap((packet) => (packet.type === 'publish' ? [String(packet.payload)] : []));

async function subscribeOffline(test: TestBroker, filter = 'stored/#'): Promise<void> {
  const subscriber = await test.connect(persistent('subscriber'));
  await subscriber.subscribe(filter, { qos: 1 });
  subscriber.disconnect();
  await subscriber.closed;
}

describe('A failure of storage that will pass', () => {
  describe.each([
    ['DISK_FULL', 0x97, /storage is full/],
    ['UNAVAILABLE', 0x83, /could not be stored/],
  ] as const)('(%s)', (code, reasonCode, text) => {
    it.each([
      ['a queued message', { topicName: 'stored/a', qos: 1 }],
      ['a QoS 2 message', { topicName: 'stored/a', qos: 2 }],
      ['a retained message', { topicName: 'other', qos: 1, retain: true }],
      ['a delayed message', { topicName: '$delayed/5/other', qos: 1 }],
    ] as const)('closes the connection with its reason, instead of rejecting %s', async (_, message) => {
      await using test = await TestBroker.start();
      await subscribeOffline(test);
      const device = await test.connect({ keepAlive: 0 });
      test.failAppends(code);
      device.publish({ ...message, payload: 'refused' });
      await test.advance('1m');
      test.failAppends(undefined);
      expect(device.pending).toMatchObject([
        { type: 'disconnect', reasonCode, properties: { reasonString: expect.stringMatching(text) } },
      ]);
    });
  });

  it('is reported after the earlier acknowledgements, and no later message is published meanwhile', async () => {
    const clock = new ManualClock();
    const slow = new MemoryShardStorage({ clock });
    await using test = await TestBroker.start({ clock, storages: { slow }, engine: { storageRules: ['slow slow/#'] } });
    await subscribeOffline(test, 'slow/#');
    const reader = await test.connect();
    await reader.subscribe(['slow/#', 'live'], { qos: 1 });
    const device = await test.connect();
    let release = () => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    const append = slow.append.bind(slow);
    jest.spyOn(slow, 'append').mockImplementationOnce((...given) => released.then(() => append(...given)));
    device.publish({ topicName: 'slow/a', payload: 'earlier', qos: 1 });
    await test.idle();
    test.failAppends('DISK_FULL');
    device.publish({ topicName: 'other', payload: 'refused', qos: 1, retain: true });
    await test.idle();
    test.failAppends(undefined);
    device.publish({ topicName: 'live', payload: 'later', qos: 1 });
    await test.idle();
    release();
    await test.idle();
    expect([answersOf(device), payloadsOf(reader)]).toEqual([['puback 0', 'disconnect 151'], ['earlier']]);
  });

  it.each([
    ['our own client', { properties: { userProperties: [PUBLISHER_PROPERTY] } }, []],
    ['the bridge of another server', { properties: { userProperties: [[BRIDGE_PATH, 'other'] as const] } }, []],
    ['a clean session with a subscription', {}, ['commands']],
  ])('is a reason code for %s', async (_, fields, filters) => {
    await using test = await TestBroker.start();
    await subscribeOffline(test);
    const device = await test.connect({ ...fields, keepAlive: 0 });
    for (const filter of filters) await device.subscribe(filter, { qos: 1 });
    test.failAppends('DISK_FULL');
    device.publish({ topicName: 'stored/a', payload: 'refused', qos: 1 });
    await test.advance('1m');
    test.failAppends(undefined);
    expect([answersOf(device), device.isOpen]).toEqual([['puback 151'], true]);
  });
});

it('A message that is too large to store gets a reason code, because its resend would fail too', async () => {
  await using test = await TestBroker.start();
  await subscribeOffline(test);
  const device = await test.connect();
  jest.spyOn(test.storage, 'append').mockRejectedValueOnce(new StorageError('RECORD_TOO_LARGE', 'too large'));
  device.publish({ topicName: 'stored/a', payload: 'large', qos: 1 });
  await test.idle();
  expect([answersOf(device), device.isOpen]).toEqual([['puback 151'], true]);
});

describe.each([4, 5] as const)('On a full disk, a consumer of version %i that also publishes', (version) => {
  /** The consumer resends its message as soon as it has connected, as libraries do. */
  async function resumeWithBacklog(test: TestBroker): Promise<TestClient> {
    await subscribeOffline(test);
    for (const payload of ['one', 'two']) await test.broker.publish({ topicName: 'stored/a', payload, qos: 1 });
    test.failAppends('DISK_FULL');
    const consumer = test.open({ version });
    await consumer.connect(persistent('subscriber'));
    consumer.publish({ topicName: 'stored/result', payload: 'refused', qos: 1 });
    await test.advance('10s');
    return consumer;
  }

  it('is closed only when it has acknowledged its backlog', async () => {
    await using test = await TestBroker.start();
    const consumer = await resumeWithBacklog(test);
    expect([payloadsOf(consumer), consumer.isOpen]).toEqual([['one', 'two'], true]);
    for (const packet of consumer.take()) if (packet.type === 'publish') consumer.puback(packet.packetId);
    await test.advance('3s');
    expect(consumer.isOpen).toBe(false);
    test.failAppends(undefined);
    const returned = await test.connect(persistent('subscriber'));
    await test.idle();
    expect(payloadsOf(returned)).toEqual([]);
  });

  it('stays connected between two jobs, while it acknowledges some in every second', async () => {
    await using test = await TestBroker.start();
    const consumer = await resumeWithBacklog(test);
    for (const packet of consumer.take()) if (packet.type === 'publish') consumer.puback(packet.packetId);
    await test.advance('1s');
    test.failAppends(undefined);
    expect(consumer.isOpen).toBe(true);
  });

  it('is closed at once if it has no backlog', async () => {
    await using test = await TestBroker.start();
    await subscribeOffline(test);
    const consumer = test.open({ version });
    await consumer.connect(persistent('subscriber'));
    await test.idle();
    test.failAppends('DISK_FULL');
    consumer.publish({ topicName: 'stored/result', payload: 'refused', qos: 1 });
    await test.advance('100ms');
    test.failAppends(undefined);
    expect(consumer.isOpen).toBe(false);
  });

  it('is closed after 30 seconds if it acknowledges nothing', async () => {
    await using test = await TestBroker.start();
    const consumer = await resumeWithBacklog(test);
    await test.advance('21s');
    test.failAppends(undefined);
    expect(consumer.isOpen).toBe(false);
  });
});

it('On a full disk, a member returns to a group with a backlog in memory, which is stored once there is space', async () => {
  await using test = await TestBroker.start();
  const stalled = await test.connect({ keepAlive: 0, properties: { receiveMaximum: 1 } });
  await stalled.subscribe('$share/g/jobs', { qos: 1 });
  for (const payload of ['1', '2', '3']) await test.broker.publish({ topicName: 'jobs', payload, qos: 1 });
  test.failAppends('DISK_FULL');
  const member = await test.connect({
    ...persistent('member'),
    properties: { sessionExpiryInterval: 3600, receiveMaximum: 1 },
  });
  const { reasonCodes } = await member.subscribe('$share/g/jobs', { qos: 1 });
  await test.idle();
  test.failAppends(undefined);
  expect([reasonCodes, payloadsOf(member)]).toEqual([[1], ['2']]);
  await test.advance('10s');
  await test.kill();
  const resumed = await test.connect(persistent('member'));
  await test.advance('1s');
  expect(payloadsOf(resumed)).toEqual(expect.arrayContaining(['2', '3']));
});
