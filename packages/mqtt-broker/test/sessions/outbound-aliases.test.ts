// Outbound topic aliases for clients that accept them.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { PacketType } from '../../src/protocol/packets.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

const start = (options: Partial<TestBrokerOptions> = {}) => TestBroker.start({ meta: createMemoryMeta(), ...options });

/** Decodes the received messages as a client would: the resolved topic, the payload, and the wire form. */
async function read(client: TestClient, bound = new Map<number, string>()) {
  const messages = [];
  while (client.pending.length > 0) {
    const [packet] = client.pending;
    if (packet?.type === 'pubrel') client.ack(PacketType.pubcomp, (await client.receive('pubrel')).packetId);
    if (packet?.type !== 'publish') continue;
    await client.receive('publish');
    const alias = packet.properties?.topicAlias;
    if (alias !== undefined && packet.topicName !== '') bound.set(alias, packet.topicName);
    const topic = packet.topicName === '' ? bound.get(alias ?? 0) : packet.topicName;
    const wire = alias === undefined ? 'name' : packet.topicName === '' ? 'alias' : 'both';
    messages.push({ topic, payload: packet.payload.toString(), wire, alias, packetId: packet.packetId });
    if (packet.qos === 1) client.puback(packet.packetId);
    if (packet.qos === 2) client.ack(PacketType.pubrec, packet.packetId);
  }
  return messages;
}

describe('The broker', () => {
  // [MQTT-3.3.2-11]
  it('binds as many topic aliases as the client accepts [MQTT-3.1.2-26]', async () => {
    await using broker = await start();
    const client = await broker.connect({ properties: { topicAliasMaximum: 2 } });
    await client.subscribe('sensors/#');
    const writer = await broker.connect();
    const topics = ['sensors/1', 'sensors/2', 'sensors/1', 'sensors/3', 'sensors/2', 'sensors/3', 'sensors/1'];
    for (const topicName of topics) writer.publish({ topicName });
    await broker.idle();
    const messages = await read(client);
    expect(messages.map(({ topic }) => topic)).toEqual(topics);
    expect(messages.map(({ wire, alias }) => [wire, alias])).toEqual([
      ['both', 1],
      ['both', 2],
      ['alias', 1],
      ['name', undefined],
      ['alias', 2],
      ['name', undefined],
      ['alias', 1],
    ]);
  });

  it('sends only topic names to a client that accepts no aliases [MQTT-3.1.2-27]', async () => {
    await using broker = await start();
    await using none = await start({ limits: { outboundTopicAliasMaximum: 0 } });
    const plain = await broker.connect();
    const old = await broker.connect({ version: 4 });
    const refused = await none.connect({ properties: { topicAliasMaximum: 10 } });
    for (const [client, at] of [
      [plain, broker],
      [old, broker],
      [refused, none],
    ] as const) {
      await client.subscribe('sensors/#');
      const writer = await at.connect();
      for (let i = 0; i < 3; i++) writer.publish({ topicName: 'sensors/1' });
      await at.idle();
      expect((await read(client)).map(({ wire }) => wire)).toEqual(['name', 'name', 'name']);
    }
  });

  it.each([
    ['without a session of its own', {}, 1],
    ['with a durable session', { cleanStart: false, properties: { sessionExpiryInterval: 3600 } }, 1],
    ['with a durable session, at QoS 2', { cleanStart: false, properties: { sessionExpiryInterval: 3600 } }, 2],
  ] as const)('does not confuse topics for a client %s, also across connections', async (_, fields, qos) => {
    await using broker = await start();
    const properties = { ...('properties' in fields ? fields.properties : {}), topicAliasMaximum: 3 };
    const connect = () => broker.connect({ clientId: 'reader', ...fields, properties });
    const writer = await broker.connect();
    for (let round = 0; round < 2; round++) {
      const client = await connect();
      if (round === 0 || !('cleanStart' in fields)) await client.subscribe('sensors/+', { qos });
      const expected: string[] = [];
      const messages: string[] = [];
      const bound = new Map<number, string>(); // aliases end with the connection
      for (let i = 0; i < 30; i++) {
        const topicName = `sensors/${(i * 7) % 5}`;
        const level = (i % 3) as 0 | 1 | 2;
        writer.publish({ topicName, payload: topicName, qos: level, packetId: round * 30 + i + 1 });
        expected.push(topicName);
        await broker.idle();
        for (const { topic, payload } of await read(client, bound)) {
          expect(topic).toBe(payload);
          messages.push(payload);
        }
      }
      expect(messages.toSorted()).toEqual(expected.toSorted());
      await broker.idle(); // the last acknowledgement has arrived
      await read(client, bound);
      await broker.idle();
      client.link.cut();
      await broker.idle();
    }
  });

  it("binds no alias if that would exceed the client's maximum packet size", async () => {
    await using broker = await start();
    const topicName = 'sensors/and/a/long/name';
    const plain = 2 + 2 + topicName.length + 1 + 10;
    const client = await broker.connect({ properties: { topicAliasMaximum: 5, maximumPacketSize: plain } });
    await client.subscribe('sensors/#');
    const writer = await broker.connect();
    const payloads = ['x'.repeat(10), 'x'.repeat(11), 'short', 'x'.repeat(10)];
    for (const payload of payloads) writer.publish({ topicName, payload });
    await broker.idle();
    expect((await read(client)).map(({ payload, wire }) => [payload.length, wire])).toEqual([
      [10, 'name'],
      [5, 'both'],
      [10, 'alias'],
    ]);
  });

  it('mixes names and aliases in a wide fan-out with shared frames', async () => {
    await using broker = await start();
    const readers = [];
    for (let i = 0; i < 10; i++) readers.push(await broker.connect({ properties: { topicAliasMaximum: i % 2 } }));
    for (const reader of readers) await reader.subscribe('sensors/#');
    const writer = await broker.connect();
    for (let i = 0; i < 4; i++)
      writer.publish({ topicName: 'sensors/wide', payload: String(i), qos: (i % 2) as 0 | 1 });
    await broker.idle();
    for (const reader of readers) {
      expect((await read(reader)).map(({ topic, payload }) => [topic, payload])).toEqual(
        ['0', '1', '2', '3'].map((payload) => ['sensors/wide', payload]),
      );
    }
  });
});
