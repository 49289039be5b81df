import { expect, it } from '@jest/globals';
import type { TestBroker } from '@robustmq/mqtt-broker/testing';
import { TwoBrokers, texts } from './two-brokers.js';

const BOTH = { out: ['s/#'], in: ['s/#'] };
const retain = ({ broker }: TestBroker, topicName: string, payload: string, qos: 0 | 1 = 0) =>
  broker.publish({ topicName, payload, qos, retain: true });
const statesAt = ({ broker }: TestBroker) =>
  ['s/here', 's/there', 's/gone'].map((topic) => String(broker.admin.topic(topic).retained?.payload ?? 'none'));

it.each(['stays up', 'restarts'])('retained state converges after an outage, while this broker %s', async (how) => {
  await using two = await TwoBrokers.start();
  await two.startBridge(BOTH);
  // Each side later overwrites the other side's value.
  await Promise.all([
    retain(two.cloud, 's/here', 'ON'),
    retain(two.edge, 's/there', 'ON'),
    retain(two.edge, 's/gone', 'ON'),
  ]);
  await two.advance(5_000);
  two.isLineUp = false;
  two.cut();
  await two.advance(1_000);
  for (let n = 0; n < 1500; n++) await retain(two.edge, 's/here', 'queued', 1);
  await Promise.all([
    retain(two.edge, 's/here', 'OFF'),
    retain(two.cloud, 's/there', 'OFF'),
    retain(two.edge, 's/gone', ''),
  ]);
  if (how === 'restarts') {
    await two.bridge.close();
    await two.edge.restart();
    await two.startBridge(BOTH);
  }
  two.isLineUp = true;
  for (let round = 0; round < 4; round++) await two.advance(5_000);
  expect([statesAt(two.edge), statesAt(two.cloud)]).toEqual([
    ['OFF', 'OFF', 'none'],
    ['OFF', 'OFF', 'none'],
  ]);
});

it('retained messages are resent only if the remote session was lost', async () => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('s/#');
  await retain(two.edge, 's/here', 'ON');
  await two.startBridge({ out: ['s/#'] });
  await two.advance(5_000);
  expect(texts(reader)).toEqual(['ON']);
  two.cut();
  await two.advance(10_000);
  expect(texts(reader)).toEqual([]);
  await two.cloud.broker.admin.disconnectClient('edge-cloud', 'session');
  await two.advance(20_000);
  expect(texts(reader)).toEqual(['ON']);
});
