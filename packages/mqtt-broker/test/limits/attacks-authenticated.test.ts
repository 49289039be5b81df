// Attacks by an authenticated client on other clients, stored data and memory. attacks-index.test.ts lists all attacks.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '../../src/index.js';
import { encodeConnect } from '../../src/protocol/encode.js';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { type ConnectFields, TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

const start = (options: Partial<TestBrokerOptions> = {}) => TestBroker.start({ meta: createMemoryMeta(), ...options });

const stays = (clientId: string): ConnectFields => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 3600 },
});

/** Returns the messages that a client received as text, and other packets as their type. */
const seenBy = (client: TestClient) =>
  client.pending.map((packet) => (packet.type === 'publish' ? `${packet.topicName} ${packet.payload}` : packet.type));

/** Builds an MQTT 5 QoS 0 PUBLISH to `t` with these bytes as its properties. */
function publishWith(properties: string): Buffer {
  const block = Buffer.from(properties, 'hex');
  const body = Buffer.concat([Buffer.from([0, 1, 0x74, block.length]), block, Buffer.from('x')]);
  return Buffer.concat([Buffer.from([0x30, body.length]), body]);
}

/** Asserts that the client is disconnected with the reason, and that other clients are still served. */
async function sentAway(broker: TestBroker, client: TestClient, reasonCode: ReasonCode): Promise<void> {
  await broker.idle();
  expect(client.pending.at(-1)).toMatchObject({ type: 'disconnect', reasonCode });
  await client.closed;
  const good = await broker.connect({ clientId: 'good' });
  good.ping();
  await good.receive('pingresp');
  good.disconnect();
}

describe('4, 5, 6 and 54: properties', () => {
  // [attack 4] [attack 5] [attack 6] [attack 54]
  it.each([
    ['a content type that ends before its length', '03000561', ReasonCode.malformedPacket],
    ['correlation data that end before their length', '09ffff00', ReasonCode.malformedPacket],
    ['half a user property', '26000161', ReasonCode.malformedPacket],
    ['a property nobody has defined', '7f00', ReasonCode.malformedPacket],
    ['two expiry intervals', '0200000001' + '0200000002', ReasonCode.protocolError],
    ['two response topics', '08000161' + '08000162', ReasonCode.protocolError],
    ['a subscription identifier of a client', '0b01', ReasonCode.protocolError],
    ['a session expiry interval', '1100000001', ReasonCode.malformedPacket],
    ['a will delay', '1800000001', ReasonCode.malformedPacket],
  ])(
    '%s affects no other client: the packet is rejected, and neither stored nor forwarded',
    async (_, hex, reasonCode) => {
      await using broker = await start();
      const watcher = await broker.connect();
      await watcher.subscribe('#');
      const client = await broker.connect();
      const packet = publishWith(hex);
      packet[0] = 0x31; // retained, so it would affect later subscribers
      client.send(packet);
      await sentAway(broker, client, reasonCode);
      expect(seenBy(watcher)).toEqual([]);
      expect(broker.broker.stats.retainedMessages).toBe(0);
    },
  );

  // [attack 7]
  it('7: a packet full of properties is rejected by their count, however it is split', async () => {
    await using broker = await start();
    const userProperties = Array.from({ length: 5000 }, (_, i): [string, string] => [`n${i}`, 'v']);
    const packet = encodeConnect({
      protocolVersion: 5,
      clientId: 'c',
      cleanStart: true,
      keepAlive: 0,
      will: undefined,
      username: undefined,
      password: undefined,
      properties: { userProperties },
      bridge: false,
    });
    const client = broker.open();
    for (let at = 0; at < packet.length; at += 64) client.send(packet.subarray(at, at + 64));
    expect((await client.receive('connack')).reasonCode).toBeGreaterThanOrEqual(0x80);
    await client.closed;
  });
});

describe('8, 9 and 19: topic names', () => {
  // [attack 8]
  it('that are empty or have too many levels are not delivered', async () => {
    await using broker = await start({ engine: { topicLevelsMax: 20 } });
    for (const [topicName, reasonCode] of [
      ['', ReasonCode.protocolError],
      ['/'.repeat(60_000), ReasonCode.topicNameInvalid],
      ['a/'.repeat(21), ReasonCode.topicNameInvalid],
    ] as const) {
      const client = await broker.connect();
      client.publish({ topicName });
      await sentAway(broker, client, reasonCode);
    }
    const client = await broker.connect();
    expect((await client.subscribe(['+/'.repeat(30_000), '/'.repeat(65_535), 'ok'])).reasonCodes).toEqual([
      ReasonCode.topicFilterInvalid,
      ReasonCode.topicFilterInvalid,
      0,
    ]);
  });

  // [attack 9] [attack 19]
  it.each([
    '$SYS/broker/version',
    '$SYS',
    '$SYS/broker/connection/other/state',
    '$share/g/t',
    '$queue/t',
    '$exclusive/t',
    '$replay/earliest/t',
  ])('clients cannot publish to %s', async (topicName) => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe(['#', '$SYS/#']);
    const client = await broker.connect();
    client.publish({ topicName, qos: 1, retain: true });
    expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.notAuthorized);
    expect(seenBy(watcher)).toEqual([]);
    const will = { topicName, payload: Buffer.alloc(0), qos: 0, retain: false, properties: undefined } as const;
    expect((await broker.open().connect({ clientId: 'w', will })).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  // [attack 9]
  it.each([
    '$share/g/$share/h/t',
    '$share/g/$queue/t',
    '$queue/$share/g/t',
    '$exclusive/$replay/earliest/t',
    '$+',
    '$#',
  ])('clients cannot subscribe to %s', async (filter) => {
    await using broker = await start();
    const client = await broker.connect();
    const [code] = (await client.subscribe(filter)).reasonCodes;
    expect(code).toBeGreaterThanOrEqual(0x80);
  });
});

describe('12 to 14: filters against access rules', () => {
  const acl = { rules: ['deny subscribe secret/#', 'allow subscribe open/#', 'allow publish #'] };

  // [attack 12] [attack 13]
  it('check each effective filter separately, and store no denied filter', async () => {
    await using broker = await start({ auth: { acl } });
    const client = await broker.connect(stays('c'));
    const asked = [
      '$share/g/secret/x', 'open/1', 'secret/x', '$share/g/open/#', '$exclusive/secret/x', '#', '+/x', '$share/secret/open',
      '$share/$share/g/secret/x', '$share//open/1', '$share/g+/open/1', '$share/g', '$share/g/',
    ]; // biome-ignore format: a list
    const codes = (await client.subscribe(asked, { qos: 1 })).reasonCodes;
    const granted = asked.filter((_, i) => (codes[i] ?? 0x80) < 0x80);
    expect(granted).toEqual(['open/1', '$share/g/open/#', '#', '+/x', '$share/secret/open']); // two are partly readable
    client.link.cut();
    await broker.idle();
    const writer = await broker.connect();
    writer.publish({ topicName: 'secret/x', qos: 1 });
    await writer.receive('puback');
    const back = await broker.connect(stays('c'));
    await broker.idle();
    expect(seenBy(back)).toEqual([]);
  });
});

describe('16 and 17: revoked permissions', () => {
  // [attack 17]
  it('apply from the next PUBLISH; a pending QoS 2 handshake completes without republishing', async () => {
    let allowed = true;
    const verdict = () => (allowed ? ('allow' as const) : ('deny' as const));
    await using broker = await start({ hooks: { authorizer: { mayPublish: verdict, maySubscribe: () => 'allow' } } });
    const writer = await broker.connect(stays('writer'));
    const packetId = writer.publish({ topicName: 't', qos: 2, payload: 'half' });
    expect(await writer.receive('pubrec')).toMatchObject({ packetId, reasonCode: 0x10 });
    writer.link.cut();
    allowed = false;
    const watcher = await broker.connect();
    await watcher.subscribe('t');
    const back = await broker.connect(stays('writer'));
    // the QoS 2 handshake continues, and nothing is republished
    back.send(Buffer.from([0x62, 2, packetId >> 8, packetId & 0xff]));
    expect((await back.receive('pubcomp')).packetId).toBe(packetId);
    back.publish({ topicName: 't', qos: 2, packetId, payload: 'again' });
    expect((await back.receive('pubrec')).reasonCode).toBe(ReasonCode.notAuthorized);
    await broker.idle();
    expect(seenBy(watcher)).toEqual([]);
  });
});

describe('15: a will whose permission was revoked', () => {
  // [attack 15]
  it('is not published when it is due', async () => {
    const meta = createMemoryMeta();
    await using broker = await start({ meta });
    const watcher = await broker.connect();
    await watcher.subscribe('w/#');
    const wills = ['w/1', 'w/2'].map(
      (topicName) => ({ topicName, payload: Buffer.alloc(0), qos: 1, retain: true }) as const,
    );
    const clients = [];
    for (const [i, will] of wills.entries())
      clients.push(await broker.connect({ clientId: `c${i}`, will: { ...will, properties: undefined } }));
    await new AccessStore(meta).setRules('10', ['deny publish w/1', 'allow all #']);
    await broker.idle();
    for (const client of clients) client.link.cut();
    await broker.idle();
    expect(seenBy(watcher)).toEqual(['w/2 ']);
    expect(broker.broker.stats.retainedMessages).toBe(0);
  });
});

describe('20 and 52: control characters', () => {
  // [attack 20] [attack 52]
  it.each(['a\r\nSUB x', 'a\u001b[31m', 'a\u0007', 'a\u007f'])(
    '%j is not a valid client id, topic or filter',
    async (text) => {
      const lines: string[] = [];
      const keep = (...parts: unknown[]) => lines.push(JSON.stringify(parts));
      const logger = { debug: keep, info: keep, warn: keep, error: keep, child: () => logger };
      await using broker = await start({ logger: logger as never }); // as many levels as the broker uses
      const client = broker.open();
      expect((await client.connect({ clientId: text })).reasonCode).toBe(ReasonCode.malformedPacket);
      const member = await broker.connect();
      member.publish({ topicName: text });
      await sentAway(broker, member, ReasonCode.malformedPacket);
      expect(lines.filter((line) => line.includes(JSON.stringify(text).slice(1, -1)))).toEqual([]);
    },
  );
});

describe('23: JavaScript property names', () => {
  // [attack 23]
  it.each(['__proto__', 'constructor', 'hasOwnProperty', 'toString', 'prototype'])(
    '%s is a name like any other',
    async (name) => {
      await using broker = await start({ auth: { users: {} } });
      const client = await broker.connect({ ...stays(name), username: name });
      expect(
        (await client.subscribe([name, `${name}/#`, `$share/${name}/${name}`, '__proto__'], { qos: 1 })).reasonCodes,
      ).toEqual([1, 1, 1, 1]);
      client.publish({
        topicName: name,
        qos: 1,
        retain: true,
        payload: 'x',
        properties: { userProperties: [[name, name]] },
      });
      await broker.idle();
      expect(client.pending.filter(({ type }) => type === 'publish').length).toBeGreaterThan(0);
      client.link.cut();
      await broker.restart();
      const back = await broker.connect({ ...stays(name), username: name });
      expect(back.connack.sessionPresent).toBe(true);
      expect({}).not.toHaveProperty('polluted');
    },
  );
});

describe('24 to 26: unexpected acknowledgements', () => {
  // [attack 24]
  it('a flood of one QoS 2 packet id is one message, and one release', async () => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe('t', { qos: 1 });
    const client = await broker.connect();
    for (let i = 0; i < 500; i++) client.publish({ topicName: 't', qos: 2, packetId: 7, dup: i > 0 });
    await broker.idle();
    expect(seenBy(watcher)).toHaveLength(1);
    for (let i = 0; i < 3; i++) client.ack(PacketType.pubrel, 7);
    await broker.idle();
    const codes = client.pending.filter((packet) => packet.type === 'pubcomp').map((packet) => packet.reasonCode);
    expect(codes).toEqual([0, ReasonCode.packetIdentifierNotFound, ReasonCode.packetIdentifierNotFound]);
  });

  // [attack 26]
  it('unassigned packet ids are unknown in both directions, and release nothing', async () => {
    await using broker = await start();
    const client = await broker.connect({ properties: { receiveMaximum: 1 } });
    await client.subscribe(['one', 'two'], { qos: 2 });
    const writer = await broker.connect();
    writer.publish({ topicName: 'one', qos: 1, payload: '1' });
    writer.publish({ topicName: 'two', qos: 1, payload: '2' });
    const { packetId } = await client.receive('publish');
    for (const type of [PacketType.puback, PacketType.pubrec, PacketType.pubcomp, PacketType.pubrel])
      client.ack(type, 999);
    client.ack(PacketType.pubrec, packetId); // a QoS 2 acknowledgement for a QoS 1 message
    client.ack(PacketType.pubcomp, packetId);
    await broker.idle();
    expect(client.pending.filter(({ type }) => type === 'publish')).toEqual([]); // the window is as full as before
    if (!client.isOpen) return;
    client.puback(packetId);
    await broker.idle();
    expect(client.pending.filter(({ type }) => type === 'publish')).toHaveLength(1);
  });

  it('a message that is not sent yet cannot be acknowledged with a guessed packet id', async () => {
    await using broker = await start();
    await broker.broker.publish({ topicName: 't', payload: 'x', qos: 2, retain: true });
    const client = await broker.connect(stays('hasty'));
    const release = broker.holdAppends(); // the packet id is logged before PUBLISH is sent
    await client.subscribe('t', { qos: 2 });
    await broker.idle();
    client.ack(PacketType.pubrec, 1);
    await broker.idle();
    release();
    await sentAway(broker, client, ReasonCode.protocolError);
    const again = await broker.connect(stays('hasty'));
    expect(await again.receive('publish')).toMatchObject({ qos: 2, packetId: 1 });
  });

  // [attack 25]
  it('25: a QoS 2 packet id that two connections of one session use at once is one message', async () => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe('t', { qos: 2 });
    const first = await broker.connect(stays('same'));
    first.publish({ topicName: 't', qos: 2, packetId: 1, payload: 'x' });
    const second = broker.open();
    second.sendConnect(stays('same'));
    second.publish({ topicName: 't', qos: 2, packetId: 1, payload: 'x', dup: true });
    await broker.idle();
    expect(seenBy(watcher).filter((text) => text.startsWith('t '))).toHaveLength(1);
  });
});

describe('30 and 51: unbounded sessions and intervals', () => {
  // [attack 30]
  it('a session expires after at most the configured interval, and leaves no state', async () => {
    await using broker = await start({ engine: { sessionExpirySecondsMax: 600 } });
    for (let i = 0; i < 50; i++) {
      const properties = { sessionExpiryInterval: 0xffff_ffff };
      const client = await broker.connect({ clientId: `c${i}`, cleanStart: false, properties });
      expect(client.connack.properties?.sessionExpiryInterval).toBe(600);
      client.link.cut();
    }
    await broker.idle();
    expect(broker.broker.stats.sessions).toBe(50);
    await broker.advance('11m');
    expect(broker.broker.stats.sessions).toBe(0);
  });

  // [attack 51]
  it('intervals beyond the range of a Node timer are honored [alone: hours pass]', async () => {
    await using broker = await start({ engine: { sessionExpirySecondsMax: 0xffff_ffff } });
    const properties = { willDelayInterval: 0xffff_fffe };
    const will = { topicName: 'w', payload: Buffer.from('x'), qos: 1, retain: false, properties } as const;
    const watcher = await broker.connect();
    await watcher.subscribe('#', { qos: 1 });
    const client = await broker.connect({ ...stays('c'), properties: { sessionExpiryInterval: 0xffff_fffe }, will });
    client.publish({ topicName: 'r', payload: 'x', retain: true, properties: { messageExpiryInterval: 0xffff_ffff } });
    await broker.idle();
    client.link.cut();
    await broker.advance('1d');
    expect(seenBy(watcher)).toEqual(['r x']);
    expect([broker.broker.stats.sessions, broker.broker.stats.retainedMessages]).toEqual([2, 1]);
  });
});

describe('32 and 33: work caused by one packet', () => {
  // [attack 32]
  it('a client that subscribes to # over and over gets one feed at a time', async () => {
    await using broker = await start();
    for (let i = 0; i < 2000; i++)
      void broker.broker.publish({ topicName: `r/${i}`, payload: Buffer.from('x'), qos: 0, retain: true });
    await broker.idle();
    const client = await broker.connect();
    for (let i = 0; i < 50; i++) await Promise.any([client.subscribe('#').catch(() => {}), Promise.resolve()]);
    const other = await broker.connect();
    other.ping();
    await other.receive('pingresp'); // served meanwhile
    await broker.idle();
    expect(broker.broker.stats.messagesDelivered).toBeLessThan(50 * 2000);
  });

  // [attack 33]
  it('deep wildcard filters cost only as much as they match, and their number is bounded', async () => {
    await using broker = await start({ engine: { subscriptionsMax: 200 } });
    const client = await broker.connect();
    const filters = Array.from({ length: 300 }, (_, i) => `${'+/'.repeat(i % 60)}a/${i}/#`);
    const codes = (await client.subscribe(filters)).reasonCodes;
    expect(codes.filter((code) => code === 0)).toHaveLength(200);
    expect(codes.filter((code) => code === ReasonCode.quotaExceeded)).toHaveLength(100);
    const writer = await broker.connect();
    for (let i = 0; i < 200; i++) writer.publish({ topicName: `${'x/'.repeat(60)}a/${i}` });
    writer.ping();
    await writer.receive('pingresp');
    expect(broker.broker.stats.subscriptions).toBe(200);
  });
});

describe('34: rejected packets leave no state', () => {
  // [attack 34]
  it('after thousands of them', async () => {
    await using broker = await start({ auth: { acl: { rules: ['allow all open/#'] } } });
    const will = {
      topicName: 'closed',
      payload: Buffer.alloc(1000),
      qos: 1,
      retain: true,
      properties: undefined,
    } as const;
    for (let i = 0; i < 300; i++) {
      const refused = broker.open();
      refused.sendConnect({ ...stays(`w${i}`), will });
      await refused.closed;
    }
    const client = await broker.connect();
    for (let i = 0; i < 100; i++) await client.subscribe(Array.from({ length: 10 }, (_, n) => `closed/${i}/${n}`));
    for (let i = 0; i < 1000; i++)
      client.publish({ topicName: 'closed/x', qos: 1, retain: true, payload: 'x'.repeat(100) });
    await broker.idle();
    const { sessions, subscriptions, retainedMessages, retainedBytes, queuedBytes, messagesStored } =
      broker.broker.stats;
    expect({ sessions, subscriptions, retainedMessages, retainedBytes, queuedBytes, messagesStored }).toEqual({
      sessions: 1, subscriptions: 0, retainedMessages: 0, retainedBytes: 0, queuedBytes: 0, messagesStored: 0,
    }); // biome-ignore format: numbers
    expect(broker.broker.connectionCount).toBe(1);
  });
});
