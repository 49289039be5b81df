// [alone: days pass]

import { expect, it, jest } from '@jest/globals';
import { OfflineIndex } from '../../src/sessions/delivery/offline-index.js';
import { TestBroker } from '../../src/testing/index.js';

const DEVICE = { clientId: 'device', cleanStart: false, properties: { sessionExpiryInterval: 10 } };

it('the offline index releases a share group that ended with a backlog', async () => {
  const record = jest.spyOn(OfflineIndex.prototype, 'record');
  await using test = await TestBroker.start();
  const member = await test.connect(DEVICE);
  await member.subscribe('$share/g/jobs', { qos: 1 });
  member.disconnect();
  await test.idle();
  await test.broker.publish({ topicName: 'jobs', payload: Buffer.from('job'), qos: 1 });
  const indexed = () => record.mock.calls.flatMap(([filters]) => filters).filter(({ isEmpty }) => !isEmpty).length;
  expect(indexed()).toBe(1);
  await test.advance('2m');
  expect(indexed()).toBe(0);
});

it('a quiet session log is trimmed daily', async () => {
  await using test = await TestBroker.start();
  const client = await test.connect(DEVICE);
  await client.subscribe('jobs', { qos: 2 });
  for (const payload of 'abc') client.publish({ topicName: 'jobs', payload, qos: 2 });
  await test.advance('1m');
  const before = await test.storage.describeShard('mqtt/default/session-log');
  expect(before.end).toBeGreaterThan(before.logStart);
  await test.advance('1d');
  expect((await test.storage.describeShard(before.shard)).logStart).toBeGreaterThanOrEqual(before.end);
});
