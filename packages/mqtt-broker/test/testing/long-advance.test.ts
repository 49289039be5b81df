import { expect, it, jest } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

it('advances by eight days with few timers, and expires what is due [alone: hours pass]', async () => {
  await using test = await TestBroker.start({
    engine: { presence: true, streams: ['all a/#'], queues: { g: { deliveriesMax: 2 } } },
  });
  const { broker } = test;
  const client = await test.connect({ keepAlive: 60, properties: { sessionExpiryInterval: 7 * 86_400 } });
  await client.subscribe('$share/g/a/#', { qos: 1 });
  await broker.publish({ topicName: 'a/1', payload: 'x', qos: 1, retain: true, messageExpiryInterval: 7 * 86_400 });
  await broker.publish({ topicName: '$delayed/600000/a/2', payload: 'late', qos: 1 });
  const setTimer = jest.spyOn(test.clock, 'setTimer');
  await test.advance('8d');
  expect(setTimer.mock.calls.length).toBeLessThan(20_000);
  expect(broker.stats).toMatchObject({ sessions: 0, sessionsExpired: 1 });
  expect(await broker.consume('a/#', { from: 'earliest' }).next()).toMatchObject({ value: { topicName: 'a/2' } });
});
