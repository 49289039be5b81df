// Packet-level connection requirements of both specifications, with their clauses.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { TransportReceiver } from '../../src/network/transport/transport.js';
import { encodeConnect, PINGREQ } from '../../src/protocol/encode.js';
import type { ConnectPacket } from '../../src/protocol/packets.js';
import { encodePublish } from '../../src/protocol/publish-frame.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { memoryLink, TestBroker, type TestBrokerOptions, TestClient } from '../../src/testing/index.js';

const start = (options: Partial<TestBrokerOptions> = {}) => TestBroker.start({ meta: createMemoryMeta(), ...options });

const CONNECT: ConnectPacket = {
  protocolVersion: 5,
  clientId: 'c',
  cleanStart: true,
  keepAlive: 0,
  will: undefined,
  username: undefined,
  password: undefined,
  properties: undefined,
  bridge: false,
};

describe('CONNECT', () => {
  it('must be the first packet, checked by its first byte [MQTT-3.1.0-1]', async () => {
    await using broker = await start();
    const client = broker.open();
    client.send(Buffer.from([0x30])); // the first byte of a PUBLISH whose length never arrives
    await client.closed;
    expect(client.pending).toEqual([]);
  });

  it('is a protocol error the second time [MQTT-3.1.0-2]', async () => {
    await using broker = await start();
    const client = await broker.connect();
    client.sendConnect();
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.protocolError);
    await client.closed;
  });

  it('closes an MQTT 3.1.1 connection without a response the second time', async () => {
    await using broker = await start();
    const client = await broker.connect({ version: 4 });
    client.sendConnect();
    await client.closed;
    expect(client.pending).toEqual([]);
  });

  it.each([
    ['6, in the words of MQTT 5', '100d00044d51545406020000000000', '2003008400'],
    ['3 under the name of 4, in those of MQTT 3', '100c00044d5154540302000000000000', '20020001'],
  ])('of level %s is refused with "unacceptable protocol version" [MQTT-3.1.2-2]', async (_, bytes, answer) => {
    await using broker = await start();
    const link = broker.openLink();
    const got: Buffer[] = [];
    link.onBytes((chunk) => got.push(chunk));
    link.send(Buffer.from(bytes, 'hex'));
    await link.closed;
    const bare = Buffer.concat(got).toString('hex');
    if (answer.length === 8) expect(bare).toBe(answer);
    else expect(bare.slice(4, 8)).toBe(answer.slice(4, 8)); // a reason string may follow
  });

  it('without a client id is assigned one in CONNACK [MQTT-3.1.3-6] [MQTT-3.1.3-7]', async () => {
    await using broker = await start();
    const { connack } = await broker.connect({ clientId: '' });
    expect(connack.properties?.assignedClientIdentifier).toBe('assigned-1');
    const second = await broker.connect({ clientId: '' });
    expect(second.connack.properties?.assignedClientIdentifier).toBe('assigned-2');
    const old = await broker.connect({ version: 4, clientId: '' }); // [MQTT311-3.1.3-6]
    expect(old.connack).toMatchObject({ reasonCode: 0 });
  });

  it('of MQTT 3.1.1 without a client id must ask for a clean session [MQTT311-3.1.3-8] [MQTT311-3.1.3-9]', async () => {
    await using broker = await start();
    const client = broker.open({ version: 4 });
    const connack = await client.connect({ clientId: '', cleanStart: false });
    expect(connack.reasonCode).toBe(ReasonCode.clientIdentifierNotValid);
    await client.closed;
  });

  // [MQTT-3.2.0-1]
  it('may be followed by packets immediately; they are processed after CONNACK, in order [MQTT-3.1.4-6]', async () => {
    await using broker = await start();
    const client = broker.open();
    const publish = (n: number) =>
      encodePublish(
        {
          topicName: 't',
          payload: Buffer.alloc(0),
          qos: 1,
          retain: false,
          dup: false,
          packetId: n,
          properties: undefined,
        },
        5,
      );
    client.send(Buffer.concat([encodeConnect(CONNECT), publish(1), PINGREQ, publish(2)]));
    client.send(publish(3));
    await client.receive('connack'); // [MQTT-3.2.0-1]
    await broker.idle();
    const answers = client.pending.map(({ type }) => type);
    expect(answers.toSorted()).toEqual(['pingresp', 'puback', 'puback', 'puback']);
    const acked = client.pending.filter((packet) => packet.type === 'puback').map((packet) => packet.packetId);
    expect(acked).toEqual([1, 2, 3]);
  });

  it('with an unsupported authentication method is refused with 0x8C [MQTT-4.12.0-1]', async () => {
    await using broker = await start();
    const client = broker.open();
    const connack = await client.connect({ properties: { authenticationMethod: 'SCRAM-SHA-256' } });
    expect(connack).toMatchObject({ reasonCode: ReasonCode.badAuthenticationMethod, sessionPresent: false });
    await client.closed;
  });

  // [attack 29]
  it('that does not arrive in time ends the connection', async () => {
    await using broker = await start({ limits: { connectTimeoutMs: 3000 } });
    const silent = broker.open();
    const dripping = broker.open();
    await broker.advance('2s');
    dripping.send(encodeConnect(CONNECT).subarray(0, 5)); // an occasional byte does not extend the timeout
    await broker.advance('2500ms');
    await silent.closed;
    await dripping.closed;
  });

  it('takes over the session of the same client id, and notifies the old client [MQTT-3.1.4-3]', async () => {
    await using broker = await start();
    const old = await broker.connect({ clientId: 'same' });
    const oldest = await broker.connect({ clientId: 'same', version: 4 });
    expect((await old.receive('disconnect')).reasonCode).toBe(ReasonCode.sessionTakenOver);
    await old.closed;
    const young = await broker.connect({ clientId: 'same' });
    await oldest.closed;
    young.ping();
    await young.receive('pingresp');
    expect(broker.broker.connectionCount).toBe(1);
  });

  it('sent by many connections at once with one client id leaves exactly one connected', async () => {
    await using broker = await start();
    const clients = Array.from({ length: 10 }, () => broker.open());
    for (const client of clients) client.sendConnect({ clientId: 'same' });
    await broker.idle();
    expect(clients.filter((client) => client.isOpen)).toHaveLength(1);
    expect(broker.broker.connectionCount).toBe(1);
    expect(broker.broker.aedes.connectedClients).toBe(1);
  });
});

describe('CONNACK', () => {
  it('announces the server limits to an MQTT 5 client', async () => {
    await using broker = await start({
      limits: { packetBytesMax: 2048, keepAliveSecondsMax: 30, topicAliasMaximum: 7 },
      engine: { sessionExpirySecondsMax: 100, receiveMaximum: 9, maximumQoS: 1 },
    });
    const { connack } = await broker.connect({ keepAlive: 600, properties: { sessionExpiryInterval: 0xffff_ffff } });
    expect(connack.properties).toMatchObject({
      maximumPacketSize: 2048,
      serverKeepAlive: 30, // [MQTT-3.2.2-21]
      topicAliasMaximum: 7,
      sessionExpiryInterval: 100,
      receiveMaximum: 9,
      maximumQoS: 1, // [MQTT-3.2.2-9]
    });
  });

  it('is omitted if it is larger than the client accepts, and the connection is closed [MQTT-3.1.2-24]', async () => {
    await using broker = await start();
    const client = broker.open();
    client.sendConnect({ properties: { maximumPacketSize: 5 } });
    await client.closed;
    expect(client.pending).toEqual([]);
  });

  it('refuses without session present, then the connection ends [MQTT-3.2.2-6] [MQTT-3.2.2-7]', async () => {
    await using broker = await start({ auth: { anonymous: 'nowhere' } });
    for (const version of [4, 5] as const) {
      const client = broker.open({ version });
      const connack = await client.connect();
      expect(connack).toMatchObject({ reasonCode: ReasonCode.notAuthorized, sessionPresent: false });
      await client.closed;
    }
  });
});

describe('Keep alive', () => {
  it('does not expire while a message of the client is still arriving', async () => {
    await using broker = await start();
    const link = memoryLink({ later: setImmediate });
    let receiver: TransportReceiver | undefined;
    const { transport } = link;
    const open = transport.open.bind(transport);
    transport.open = (opened) => {
      receiver = opened;
      open(opened);
    };
    broker.broker.accept(transport);
    const client = new TestClient(link, 5);
    await client.connect({ keepAlive: 10 });
    for (let i = 0; i < 5; i++) {
      await broker.advance('10s');
      receiver?.onGathering?.(1000 * i);
    }
    expect(client.isOpen).toBe(true);
    await broker.advance('17s');
    expect(client.isOpen).toBe(false);
  });

  it('ends a connection that is silent for one and a half intervals [MQTT-3.1.2-22]', async () => {
    await using broker = await start();
    const client = await broker.connect({ keepAlive: 10 });
    await broker.advance('14900ms');
    expect(client.isOpen).toBe(true);
    await broker.advance('1500ms');
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.keepAliveTimeout);
    await client.closed;
  });

  it('gives a client with a large backlog the full interval to show read progress', async () => {
    await using broker = await start({ limits: { outboxHighWaterBytes: 64 * 1024 } });
    const [slow, sender] = [await broker.connect({ keepAlive: 10 }), await broker.connect()];
    await slow.subscribe('t');
    await broker.advance('9s');
    slow.link.freeze();
    for (let i = 0; i < 12; i++) sender.publish({ topicName: 't', payload: Buffer.alloc(8 * 1024) });
    await broker.idle();
    await broker.advance('14s');
    slow.link.readSome(1);
    await broker.advance('14s');
    expect(slow.isOpen).toBe(true);
    await broker.advance('17s');
    expect(slow.isOpen).toBe(false);
  });

  it('counts from the last packet of any kind', async () => {
    await using broker = await start();
    const client = await broker.connect({ version: 4, keepAlive: 10 });
    for (let i = 0; i < 5; i++) {
      await broker.advance('12s');
      if (i % 2 === 0) client.ping();
      else client.publish({ topicName: 'a' });
      await broker.idle();
    }
    expect(client.isOpen).toBe(true);
    await broker.advance('17s');
    await client.closed;
  });

  it('of 0 never expires [alone: hours pass]', async () => {
    await using broker = await start();
    const client = await broker.connect({ keepAlive: 0 });
    await broker.advance('3h');
    client.ping();
    await client.receive('pingresp');
  });

  it('is the server keep alive if one is announced [MQTT-3.2.2-21]', async () => {
    await using broker = await start({ limits: { keepAliveSecondsMax: 10 } });
    const client = await broker.connect({ keepAlive: 0 });
    await broker.advance('17s');
    await client.closed;
  });
});

describe('PINGREQ', () => {
  it('is answered [MQTT-3.12.4-1]', async () => {
    await using broker = await start();
    const client = await broker.connect({ version: 4 });
    client.ping();
    await client.receive('pingresp');
  });
});

describe('DISCONNECT', () => {
  it('ends the connection, and later packets are ignored [MQTT-3.14.4-1] [MQTT-3.14.4-2]', async () => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe('t');
    const client = await broker.connect({ version: 4 });
    client.disconnect();
    client.publish({ topicName: 't' });
    await client.closed;
    await broker.idle();
    expect(watcher.pending).toEqual([]);
  });

  it('must not prolong a session that ends with the connection [MQTT-3.14.2-2]', async () => {
    await using broker = await start();
    const client = await broker.connect();
    client.disconnect({ reasonCode: 0, properties: { sessionExpiryInterval: 60 } });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.protocolError);
    await client.closed;
  });

  it('may repeat the interval of CONNECT if the server persists no sessions', async () => {
    await using broker = await start({ engine: { sessionExpirySecondsMax: 0 } });
    const properties = { sessionExpiryInterval: 60 };
    const client = await broker.connect({ properties });
    expect(client.connack.properties?.sessionExpiryInterval).toBe(0);
    client.disconnect({ reasonCode: 0, properties });
    await client.closed;
    expect(client.pending).toEqual([]);
  });

  it('is sent to clients of MQTT 5 when the server shuts down; others are just closed', async () => {
    const broker = await start();
    const five = await broker.connect();
    const four = await broker.connect({ version: 4 });
    await broker.close();
    expect((await five.receive('disconnect')).reasonCode).toBe(ReasonCode.serverShuttingDown);
    await five.closed;
    await four.closed;
    expect(four.pending).toEqual([]);
  });
});

describe('A client error', () => {
  it('is reported to an MQTT 5 client, and closes only that connection [MQTT-4.13.1-1]', async () => {
    await using broker = await start();
    const good = await broker.connect();
    const bad = await broker.connect();
    bad.send(Buffer.from([0x36, 0x00])); // PUBLISH with QoS 3 [MQTT-3.3.1-4]
    const disconnect = await bad.receive('disconnect');
    expect(disconnect.reasonCode).toBe(ReasonCode.malformedPacket);
    expect(disconnect.properties?.reasonString).toMatch(/QoS/);
    await bad.closed;
    good.ping();
    await good.receive('pingresp');
  });

  it('of QoS above the maximum is 0x9B [MQTT-3.2.2-11]', async () => {
    await using broker = await start({ engine: { maximumQoS: 1 } });
    const client = await broker.connect();
    client.publish({ topicName: 't', qos: 2 });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.qosNotSupported);
  });

  it('includes AUTH when no authentication method is in use [MQTT-4.12.0-6]', async () => {
    await using broker = await start();
    const client = await broker.connect();
    client.auth({ reasonCode: ReasonCode.reAuthenticate, properties: { authenticationMethod: 'x' } });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.protocolError);
  });
});

describe('Topic aliases', () => {
  // [MQTT5 §3.3.2.3.4]
  it('refer to the topic that they were bound to, on that connection only [MQTT-3.3.2-7]', async () => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe('#');
    const client = await broker.connect();
    client.publish({ topicName: 'long/topic', payload: '1', properties: { topicAlias: 3 } });
    client.publish({ topicName: '', payload: '2', properties: { topicAlias: 3 } });
    client.publish({ topicName: 'other', payload: '3', properties: { topicAlias: 3 } });
    client.publish({ topicName: '', payload: '4', properties: { topicAlias: 3 } });
    const topics = [];
    for (let i = 0; i < 4; i++) topics.push((await watcher.receive('publish')).topicName);
    expect(topics).toEqual(['long/topic', 'long/topic', 'other', 'other']);

    const stranger = await broker.connect();
    stranger.publish({ topicName: '', properties: { topicAlias: 3 } });
    expect((await stranger.receive('disconnect')).reasonCode).toBe(ReasonCode.topicAliasInvalid);
  });

  it.each([
    [0, 0],
    [10, 32_768],
    [40_000, 40_000],
  ])('with a limit of %i, %i are offered without Clean Start', async (topicAliasMaximum, offered) => {
    await using broker = await start({ limits: { topicAliasMaximum } });
    const client = await broker.connect({ clientId: 'meter', cleanStart: false });
    expect(client.connack.properties?.topicAliasMaximum).toBe(offered);
    client.publish({ topicName: 't', properties: { topicAlias: offered + 1 } });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.topicAliasInvalid);
  });

  it('beyond 32 of the largest topics are forgotten, the oldest unused one first', async () => {
    await using broker = await start({ engine: { topicBytesMax: 65_535 } });
    const client = await broker.connect({ clientId: 'meter', cleanStart: false });
    const use = (topicAlias: number, topicName = '') => client.publish({ topicName, properties: { topicAlias } });
    for (let alias = 1; alias <= 33; alias++) {
      use(alias, `${alias}/`.padEnd(65_535, 'x'));
      use(1);
    }
    use(3);
    await broker.idle();
    expect(client.isOpen).toBe(true);
    use(2);
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.quotaExceeded);
  });

  it('are accepted up to the offer without Clean Start [MQTT-3.3.2-12]', async () => {
    await using broker = await start();
    const client = await broker.connect({ clientId: 'meter', cleanStart: false });
    await client.subscribe('t');
    for (const topicName of ['t', '']) {
      client.publish({ topicName, payload: `to "${topicName}"`, properties: { topicAlias: 32_768 } });
      expect(String((await client.receive('publish')).payload)).toBe(`to "${topicName}"`);
    }
  });

  it('of an earlier connection are rejected with what the client must do', async () => {
    await using broker = await start();
    const client = await broker.connect();
    client.publish({ topicName: '', qos: 1, dup: true, properties: { topicAlias: 1 } });
    const { properties } = await client.receive('disconnect');
    expect(properties?.reasonString).toContain('the client must resend it with its topic, or discard it');
  });

  // [MQTT-3.2.2-17]
  it('above the maximum are rejected with 0x94 [MQTT-3.3.2-9]', async () => {
    await using broker = await start({ limits: { topicAliasMaximum: 2 } });
    const client = await broker.connect();
    client.publish({ topicName: 't', properties: { topicAlias: 3 } });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.topicAliasInvalid);
  });
});
