import { expect, it } from '@jest/globals';
import { encodeSubscribe } from '../../src/protocol/encode.js';
import { TestBroker } from '../../src/testing/index.js';

it.each<[string, string[] | undefined, number[] | undefined]>([
  ['nodered5f3a9c1e7b2d4068', undefined, undefined],
  ['my-nodered', undefined, [1, 2]],
  ['flows-7', ['flows-*'], undefined],
  ['nodered5f3a9c1e7b2d4068', [], [1, 2]],
])('%s, with the patterns %j, gets one copy with the identifiers %j', async (clientId, patterns, expected) => {
  await using test = await TestBroker.start(patterns && { singleIdentifierClients: patterns });
  const login = { clientId, cleanStart: false, properties: { sessionExpiryInterval: 60 } };
  let client = await test.connect(login);
  for (const [i, topicFilter] of ['home/button', 'home/#'].entries()) {
    const request = { topicFilter, qos: 2, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    const properties = { subscriptionIdentifiers: [i + 1] };
    client.send(encodeSubscribe({ packetId: 1, subscriptions: [request], properties }, 5));
    await client.receive('suback');
  }
  const received = async () => {
    await test.idle();
    const messages = client.take().filter((packet) => packet.type === 'publish');
    return messages.map(({ properties }) => properties?.subscriptionIdentifiers?.toSorted());
  };
  await test.broker.publish({ topicName: 'home/lamp', payload: 'x', qos: 0 });
  for (const qos of [0, 1, 2] as const) await test.broker.publish({ topicName: 'home/button', payload: 'x', qos });
  expect(await received()).toEqual([[2], expected, expected, expected]);
  const { receivers } = test.running.admin.receivers({
    topicName: 'home/button',
    qos: 1,
    payloadBytes: 1,
    publisherId: '',
  });
  expect(receivers.map((one) => one.hasSeveralIdentifiers)).toEqual([expected && true]);
  await test.restart();
  await test.broker.publish({ topicName: 'home/button', payload: 'queued', qos: 1 });
  client = await test.connect(login);
  expect(await received()).toEqual([expected, expected, expected]);
});
