import { expect, it } from '@jest/globals';
import { PacketType } from '../../src/protocol/packets.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const COUNT = 400;
const sleeper = { clientId: 's', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

it('A client that never acknowledges one message is disconnected before too many later ones are tracked', async () => {
  await using broker = await TestBroker.start({ engine: { inflightMax: 4, messageShards: 1 } });
  const taken: string[] = [];
  /** Acknowledges all received messages except one. */
  const takeAll = async (client: TestClient, leftOut?: string) => {
    for (let come = client.take(); come.length > 0; come = client.take()) {
      for (const packet of come) {
        if (packet.type === 'pubrel') client.ack(PacketType.pubcomp, packet.packetId);
        if (packet.type !== 'publish' || packet.payload.toString() === leftOut) continue;
        taken.push(packet.payload.toString());
        client.ack(PacketType.pubrec, packet.packetId);
      }
      await broker.idle();
    }
  };
  const first = await broker.connect(sleeper);
  await first.subscribe('t', { qos: 2 });
  const payloads = Array.from({ length: COUNT }, (_, n) => `${n}`);
  for (const payload of payloads)
    void broker.broker.publish({ topicName: 't', payload: Buffer.from(payload), qos: 2, retain: false });
  await broker.idle();
  await takeAll(first, '0');
  expect(first.isOpen).toBe(false);
  expect(taken.length).toBeLessThanOrEqual(256 + 4); // plus the messages in flight
  const again = await broker.connect(sleeper);
  await broker.idle();
  await takeAll(again);
  expect(again.isOpen).toBe(true);
  expect(new Set(taken)).toEqual(new Set(payloads));
});
