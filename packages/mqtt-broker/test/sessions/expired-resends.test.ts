import { expect, it } from '@jest/globals';
import type { Discard } from '../../src/index.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const DEVICE = { clientId: 'door', cleanStart: false, properties: { sessionExpiryInterval: 600 } } as const;
const publishes = (client: TestClient) => client.take().filter((packet) => packet.type === 'publish');

it.each(
  (['reconnect', 'restart', 'kill'] as const).flatMap((event) => [0, 2].map((seconds) => [event, seconds] as const)),
)('After a %s, a QoS 1 message with an expiry of %d s is recorded instead of resent', async (event, seconds) => {
  const discards: Discard[] = [];
  await using test = await TestBroker.start({ hooks: { onDiscard: (discard) => void discards.push(discard) } });
  const publish = async (payload: string, messageExpiryInterval: number) => {
    const publisher = await test.connect();
    publisher.publish({ topicName: 'command', payload, qos: 1, properties: { messageExpiryInterval } });
    await publisher.receive('puback');
  };
  const deaf = await test.connect(DEVICE);
  await deaf.subscribe('command', { qos: 1 });
  await publish('open', seconds);
  await publish('lock', 60);
  const expired = await deaf.receive('publish');
  if (event === 'reconnect') deaf.link.cut();
  else await test[event]();
  await test.advance(3000);

  const device = await test.connect(DEVICE);
  await publish('report', 60);
  await test.idle();
  const received = publishes(device);
  expect(received.map(({ payload }) => `${payload}`)).toEqual(['lock', 'report']);
  expect(received.map(({ packetId }) => packetId)).not.toContain(expired.packetId);

  device.puback(expired.packetId); // late, and must settle nothing
  await test.idle();
  device.link.cut();
  const again = await test.connect(DEVICE);
  await test.idle();
  expect(publishes(again).map(({ payload }) => `${payload}`)).toEqual(['lock', 'report']);
  expect(discards).toMatchObject([{ queue: 'door', cause: 'expired', messages: 1, isExact: false }]);
});
