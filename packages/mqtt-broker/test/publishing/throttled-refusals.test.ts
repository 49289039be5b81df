// A storage failure while later messages of the same publisher wait to be read, for one that gets reason codes.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, jest } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import type { Authorizer } from '../../src/access/authorizer.js';
import { PUBLISHER_PROPERTY } from '../../src/protocol/worker-protocol.js';
import { PublishPath } from '../../src/publishing/publish/publish-path.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

const TAKES_REFUSALS = { properties: { userProperties: [PUBLISHER_PROPERTY] } };

const codes = (client: TestClient) => client.take().map((packet) => ('reasonCode' in packet ? packet.reasonCode : -1));

async function refuseFirstOf(test: TestBroker, count: number) {
  const reader = await test.connect({
    clientId: 'r',
    cleanStart: false,
    properties: { sessionExpiryInterval: 3600 },
  });
  await reader.subscribe('t', { qos: 1 });
  const writer = await test.connect(TAKES_REFUSALS);
  test.failAppends('DISK_FULL');
  for (let i = 0; i < count; i++) writer.publish({ topicName: 't', payload: String(i), qos: 1 });
  await test.advance('100ms');
  test.failAppends(undefined);
  return { reader, writer };
}

describe.each<[string, TestBrokerOptions]>([
  ['a quota', { quotas: { q: { messagesPerSecond: 2 } } }],
  ['a rate limit', { limits: { messagesPerSecond: 2 } }],
])('A message that waits for %s', (_, options) => {
  it('does not overtake one that storage has refused, and the retry is accepted', async () => {
    await using test = await TestBroker.start(options);
    const { reader, writer } = await refuseFirstOf(test, 8);
    await test.advance('10s');
    expect(codes(writer)).toEqual(Array(8).fill(0x97));
    writer.publish({ topicName: 't', payload: 'again', qos: 1 });
    await test.advance('2s');
    expect(codes(writer)).toEqual([0]);
    expect(String((await reader.receive('publish')).payload)).toBe('again');
  });

  it('is also refused if it then waits for a slow authorizer', async () => {
    let allow = () => {};
    const verdict = new Promise<'allow'>((resolve) => {
      allow = () => resolve('allow');
    });
    const authorizer: Authorizer = {
      mayPublish: (_client, _topic, { payload }) => (String(payload) === '4' ? verdict : 'allow'),
      maySubscribe: () => 'allow',
    };
    await using test = await TestBroker.start({ ...options, hooks: { authorizer } });
    const { writer } = await refuseFirstOf(test, 8);
    await test.advance('3s');
    allow();
    await test.advance('10s');
    expect(codes(writer)).toEqual(Array(8).fill(0x97));
  });

  it('marks its client as throttled', async () => {
    await using test = await TestBroker.start(options);
    await refuseFirstOf(test, 8);
    const marks = async () =>
      (await test.broker.admin.clients({ matching: '', limit: 2 })).clients.filter(({ isThrottled }) => isThrottled);
    expect(await marks()).toHaveLength(1);
    await test.advance('10s');
    expect(await marks()).toEqual([]);
  });

  it('is discarded with the connection if the refusal would wait for more than five seconds', async () => {
    await using test = await TestBroker.start(options);
    const { reader, writer } = await refuseFirstOf(test, 100);
    await test.advance('4s');
    expect(writer.isOpen).toBe(true);
    await test.advance('60s');
    expect([writer.isOpen, reader.pending]).toEqual([false, []]);
  });
});

it('A message that waits only for a slow authorizer does not overtake a refused one', async () => {
  let allow = () => {};
  const verdict = new Promise<'allow'>((resolve) => {
    allow = () => resolve('allow');
  });
  const authorizer: Authorizer = {
    mayPublish: (_client, _topic, { payload }) => (String(payload) === '1' ? verdict : 'allow'),
    maySubscribe: () => 'allow',
  };
  await using test = await TestBroker.start({ hooks: { authorizer } });
  const { writer } = await refuseFirstOf(test, 3);
  allow();
  await test.advance('2s');
  expect(codes(writer)).toEqual([0x97, 0x97, 0x97]);
});

it('A message that waits for backpressure does not overtake a refused one', async () => {
  await using test = await TestBroker.start({ engine: { appendingMessagesMax: 4 } });
  const reader = await test.connect({ cleanStart: false, properties: { sessionExpiryInterval: 3600 } });
  await reader.subscribe('t', { qos: 1 });
  const writer = await test.connect(TAKES_REFUSALS);
  jest.spyOn(test.storage, 'append').mockRejectedValueOnce(new StorageError('DISK_FULL', 'the disk is full'));
  const release = test.holdAppends();
  for (let i = 0; i < 12; i++) writer.publish({ topicName: 't', payload: String(i), qos: 1 });
  await test.idle();
  release();
  await test.idle();
  await test.advance('2s');
  expect(codes(writer)).toEqual(Array(12).fill(0x97));
  writer.publish({ topicName: 't', payload: 'again', qos: 1 });
  expect(String((await reader.receive('publish')).payload)).toBe('again');
});

it('A refused message does not keep its payload in memory while its answer is withheld', async () => {
  await using test = await TestBroker.start({ engine: { appendingMessagesMax: 4 } });
  const reader = await test.connect({ cleanStart: false, properties: { sessionExpiryInterval: 3600 } });
  await reader.subscribe('t', { qos: 1 });
  const writer = await test.connect(TAKES_REFUSALS);
  jest.spyOn(test.storage, 'append').mockRejectedValueOnce(new StorageError('DISK_FULL', 'the disk is full'));
  const receive = jest.spyOn(PublishPath.prototype, 'receive');
  const release = test.holdAppends();
  for (let i = 0; i < 100; i++) writer.publish({ topicName: 't', payload: String(i), qos: 1 });
  await test.idle();
  release();
  await test.idle();
  const payloads = receive.mock.calls.map(([, { payload }]) => new WeakRef(payload));
  receive.mockRestore();
  await new Promise((resolve) => setImmediate(resolve)); // a WeakRef pins its target for one iteration
  collectGarbage();
  expect([payloads.length, codes(writer)]).toEqual([100, []]);
  expect(payloads.filter((payload) => payload.deref() !== undefined).length).toBeLessThan(10);
  await test.advance('2s');
  expect(codes(writer)).toEqual(Array(100).fill(0x97));
});
