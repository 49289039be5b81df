import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';

let broker: TestBroker;
beforeEach(async () => {
  broker = await TestBroker.start();
});
afterEach(() => broker.close());

it('delivers acknowledged messages despite packet faults and broker crashes', async () => {
  const session = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 7 * 86_400 } } as const;
  const reader = await broker.connect(session);
  await reader.subscribe('orders', { qos: 1 });
  const shop = await broker.connect();
  shop.publish({ topicName: 'orders', payload: '17', qos: 1 });
  await shop.receive('puback');

  reader.faults.next('to-broker', 'puback', 'drop'); // the broker never receives it
  reader.puback((await reader.receive('publish')).packetId);
  await broker.idle();
  await broker.kill();
  await broker.advance('1h'); // advances the manual clock without waiting

  const again = await broker.connect(session);
  const order = await again.receive('publish');
  expect([order.payload.toString(), order.dup]).toEqual(['17', true]);
});
