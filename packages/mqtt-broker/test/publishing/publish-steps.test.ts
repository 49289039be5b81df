// The rare turns of the publish path, which the seeds of the simulations seldom reach.

import { expect, it, jest } from '@jest/globals';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { until } from '@robustmq/stdx/internal/waits';
import { PUBLISHER_PROPERTY } from '../../src/protocol/worker-protocol.js';
import { TestBroker } from '../../src/testing/index.js';
import { hold, threeBrokers } from '../support/cluster-fixture.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';

const run = useEngine();
const KIB = 1024;

it('A message without a record is refused if the append that it follows fails', async () => {
  await using test = await TestBroker.start();
  const persistent = await test.connect({ clientId: 's', properties: { sessionExpiryInterval: 60 } });
  await persistent.subscribe('stored', { qos: 1 });
  const watcher = await test.connect();
  await watcher.subscribe('unstored', { qos: 1 });
  const publisher = await test.connect({ properties: { userProperties: [PUBLISHER_PROPERTY] } });
  test.failAppends('DISK_FULL');
  for (const topicName of ['stored', 'unstored']) publisher.publish({ topicName, qos: 1, payload: topicName });
  await test.idle();
  expect(publisher.take()).toMatchObject([1, 2].map((packetId) => ({ packetId, reasonCode: 0x97 })));
  expect(watcher.take()).toEqual([]);
  test.failAppends(undefined);
});

it('A message over the retained limit is refused, and at QoS 0 only delivered', async () => {
  await run.killAndRestart({ ...ENGINE_OPTIONS, retainedMessagesMax: 1 });
  const watcher = await run.connect({ clientId: 'watcher' });
  watcher.subscribe('#');
  const five = await run.connect({ clientId: 'five' });
  const four = await run.connect({ clientId: 'four', version: 4 });
  const fits = five.publish('a', 'fits', { retain: true });
  await settle();
  const refused = five.publish('b', 'refused', { retain: true });
  four.publish('d', 'at QoS 0', { retain: true, qos: 0 });
  four.publish('c', 'refused too', { retain: true });
  await settle();
  expect(five.log).toEqual([`puback ${fits} 0x00`, `puback ${refused} 0x97`]);
  expect([four.log, four.closedWith]).toEqual([[], 0x97]);
  expect(watcher.payloads).toEqual(['fits', 'at QoS 0']);
  const late = await run.connect({ clientId: 'late' });
  late.subscribe('#');
  await settle();
  expect(late.payloads).toEqual(['fits']);
});

it.each([4, 60])('Messages of %i KiB count toward the backlog of a peer while they wait for storage', async (kib) => {
  const [cluster, a, b] = await threeBrokers({ appendingBytesMax: 64 * KIB * KIB });
  const persistent = await cluster.connect(a, durable('persistent'));
  persistent.subscribe('t');
  await cluster.pass(50);
  await persistent.drop();
  const subscriber = await cluster.connect(b, { clientId: 'clean' });
  subscriber.subscribe('t');
  const publisher = await cluster.connect(a, { clientId: 'p' });
  await cluster.pass(50);

  const release = hold(a, 'answersWaitFor');
  const labels: string[] = [];
  while (publisher.paused === 0 && labels.length * kib < 32 * KIB) {
    labels.push(`m${labels.length}`);
    publisher.publish('t', labelledPayload(labels.at(-1) ?? '', kib * KIB));
  }
  expect(a.engine.stats.publishersPaused).toMatchObject({ brokers: 1, storage: 0 });
  release();
  await until(() => subscriber.received.length >= labels.length, { step: () => cluster.pass(5) });
  expect(subscriber.received.map(({ payload }) => checkedLabelOf(payload))).toEqual(labels);
  expect(publisher.paused).toBe(0);
  await cluster.close();
});

it('A storage that fails without an error gets no message acknowledged', async () => {
  (await run.connect(durable('s'))).subscribe('stored');
  const publisher = await run.connect({ clientId: 'p', resendsUnstored: true });
  await settle();
  const append = jest.spyOn(run.storage, 'append').mockRejectedValue(undefined);
  const stored = publisher.publish('stored', 'one');
  await settle();
  const retained = publisher.publish('retained', 'two', { retain: true });
  await settle();
  expect(publisher.log).toEqual([`puback ${stored} 0x80`, `puback ${retained} 0x80`]);
  append.mockRestore();
});
