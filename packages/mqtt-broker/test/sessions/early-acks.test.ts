// A client may acknowledge a message of its previous connection before it is resent. That message has used no send quota.

import { expect, it } from '@jest/globals';
import { PacketType } from '../../src/protocol/packets.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const session = (receiveMaximum: number) => ({
  clientId: 's',
  cleanStart: false,
  properties: { sessionExpiryInterval: 3600, receiveMaximum },
});
const publishesOf = (client: TestClient) => client.take().filter((packet) => packet.type === 'publish');

it.each([
  { qos: 1, acks: [PacketType.puback] },
  { qos: 2, acks: [PacketType.pubrec, PacketType.pubrec, PacketType.pubcomp] },
] as const)(
  'Early acknowledgements at QoS $qos leave the send window as it is [MQTT-3.3.4-9]',
  async ({ qos, acks }) => {
    await using test = await TestBroker.start();
    const first = await test.connect(session(10));
    await first.subscribe('t', { qos });
    for (let n = 0; n < 20; n++) await test.broker.publish({ topicName: 't', payload: `${n}`, qos });
    await test.idle();
    const sent = publishesOf(first);
    const second = await test.connect(session(3));
    await test.idle();
    const complete = async (packets: readonly { packetId: number }[]) => {
      for (const type of acks) {
        for (const { packetId } of packets) second.ack(type, packetId);
        await test.idle();
      }
    };

    let window = publishesOf(second);
    await complete(sent.slice(6));
    expect(publishesOf(second)).toEqual([]);
    const windows = [];
    for (; window.length > 0; window = publishesOf(second)) {
      windows.push(window.map(({ payload }) => `${payload}`).join());
      await complete(window);
    }
    expect(windows).toEqual(['0,1,2', '3,4,5', '10,11,12', '13,14,15', '16,17,18', '19']);
  },
);
