// Specification requirements for CONNECT, CONNACK and refusals that connection.test.ts does not cover.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { encodeConnect } from '../../src/protocol/encode.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { type ReceivedPacket, TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

const start = (options: Partial<TestBrokerOptions> = {}) => TestBroker.start({ meta: createMemoryMeta(), ...options });

const denyPublish = { authorizer: { mayPublish: () => 'deny' as const, maySubscribe: () => 'allow' as const } };

const HASH = 'scrypt$1024$8$1$c2FsdHNhbHRzYWx0c2E$fSkfVutbRsQGG81DKubqgBMm5WvCR6xWYq2T4Ka4IdY';

/** Returns all packets received until the broker closed the connection. */
async function untilClosed(client: TestClient): Promise<readonly ReceivedPacket[]> {
  await client.closed;
  return client.pending;
}

describe('A CONNECT', () => {
  it.each([4, 5] as const)('of version %i that is valid gets CONNACK with 0 [MQTT-3.1.4-5]', async (version) => {
    await using broker = await start();
    const client = broker.open({ version });
    expect(await client.connect()).toMatchObject({ reasonCode: ReasonCode.success, sessionPresent: false });
    client.ping();
    await client.receive('pingresp');
  });

  it.each([4, 5] as const)('of version %i refused by policy closes the connection [MQTT-3.1.4-2]', async (version) => {
    await using broker = await start({
      hooks: {
        authenticators: [
          {
            authenticate: async ({ clientId }) =>
              clientId === 'bad'
                ? { kind: 'refused', reasonCode: ReasonCode.notAuthorized, why: 'a test' }
                : { kind: 'accepted', username: undefined },
          },
        ],
      },
    });
    const client = broker.open({ version });
    client.sendConnect({ clientId: 'bad' });
    client.ping(); // not answered: [MQTT-3.1.4-6]
    expect(await untilClosed(client)).toMatchObject([{ type: 'connack', reasonCode: ReasonCode.notAuthorized }]);
    expect((await broker.open({ version }).connect({ clientId: 'good' })).reasonCode).toBe(0);
  });

  it('is answered once, whatever follows it [MQTT-3.2.0-2]', async () => {
    await using broker = await start();
    const client = await broker.connect();
    client.sendConnect();
    expect((await untilClosed(client)).map(({ type }) => type)).toEqual(['disconnect']);
    const twice = broker.open();
    const connect = encodeConnect({
      protocolVersion: 5,
      clientId: 'c',
      cleanStart: true,
      keepAlive: 0,
      will: undefined,
      username: undefined,
      password: undefined,
      properties: undefined,
      bridge: false,
    });
    twice.send(Buffer.concat([connect, connect])); // before the first is decided
    expect((await untilClosed(twice)).filter(({ type }) => type === 'connack')).toHaveLength(1);
  });

  it('is answered before anything is delivered to its session [MQTT-3.2.0-1]', async () => {
    await using broker = await start();
    const session = { clientId: 'away', cleanStart: false, properties: { sessionExpiryInterval: 60 } };
    const away = await broker.connect(session);
    await away.subscribe('t', { qos: 1 });
    away.disconnect();
    await away.closed;
    const writer = await broker.connect();
    writer.publish({ topicName: 't', payload: 'kept', qos: 1 });
    await broker.idle();
    const back = broker.open();
    back.sendConnect(session);
    await broker.idle();
    expect(back.pending.map(({ type }) => type)).toEqual(['connack', 'publish']);
  });

  it.each([undefined, 0, 1] as const)(
    'with request response information %s gets none, because this broker assigns no response topics [MQTT-3.1.2-28]',
    async (requestResponseInformation) => {
      await using broker = await start();
      const properties = requestResponseInformation === undefined ? {} : { requestResponseInformation };
      const { connack } = await broker.connect({ properties });
      expect(connack.properties).toBeDefined();
      expect(connack.properties).not.toHaveProperty('responseInformation');
    },
  );

  it('keeps its own keep alive if CONNACK has no server keep alive [MQTT-3.2.2-22]', async () => {
    await using broker = await start({ limits: { keepAliveSecondsMax: 60 } });
    const client = await broker.connect({ keepAlive: 20 });
    expect(client.connack.properties?.serverKeepAlive).toBeUndefined();
    await broker.advance('29s');
    expect(client.isOpen).toBe(true);
    await broker.advance('2s');
    await client.closed;
  });
});

describe('Before CONNACK', () => {
  it.each([
    ['a packet that is no CONNECT', (client: TestClient) => client.ping()],
    ['DISCONNECT', (client: TestClient) => client.disconnect()],
    [
      'a CONNECT that breaks the protocol',
      (client: TestClient) => client.sendConnect({ properties: { receiveMaximum: 0 } }),
    ],
    ['half a CONNECT', (client: TestClient) => client.send(Buffer.from('100f0004', 'hex'))],
    ['a CONNECT that nobody decides', (client: TestClient) => client.sendConnect({ clientId: 'undecided' })],
  ])('%s gets CONNACK or nothing, and never DISCONNECT [MQTT-3.14.0-1]', async (_, act) => {
    await using broker = await start({
      hooks: { authenticators: [{ authenticate: () => new Promise(() => {}) }] },
      limits: { connectTimeoutMs: 1000, admissionTimeoutMs: 1000 },
    });
    const client = broker.open();
    act(client);
    await broker.advance('3s');
    const types = (await untilClosed(client)).map(({ type }) => type);
    expect(types.filter((type) => type !== 'connack')).toEqual([]);
    expect(types.length).toBeLessThanOrEqual(1);
  });

  it.each([
    ['when the broker shuts down', {}, (broker: TestBroker) => broker.close()],
    ['when it takes too long', { admissionTimeoutMs: 1000 }, (broker: TestBroker) => broker.advance('2s')],
  ])(
    '%s causes no DISCONNECT, and no CONNACK that stops clients from retrying [MQTT-3.14.0-1]',
    async (_, limits, act) => {
      const broker = await start({
        hooks: { authenticators: [{ authenticate: () => new Promise(() => {}) }] },
        limits,
      });
      const client = broker.open();
      client.sendConnect();
      await broker.idle();
      await act(broker);
      expect(await untilClosed(client)).toEqual([]);
      await broker.close();
    },
  );
});

describe('A reason code of 0x80 or above', () => {
  // [attack 28]
  it.each([
    ['bad user name', () => ({ username: 'nobody', password: 'x' }), {}],
    ['bad method', () => ({ properties: { authenticationMethod: 'x' } }), {}],
    ['protocol error', () => ({ properties: { maximumPacketSize: 0 } }), {}],
    ['nobody anonymous', () => ({}), { auth: { anonymous: 'nowhere' as const } }],
  ])('in CONNACK closes the connection: %s [MQTT-4.13.2-1]', async (_, fields, options) => {
    await using broker = await start({ auth: { users: { ann: HASH } }, ...options });
    const client = broker.open();
    client.sendConnect(fields());
    const [last, ...more] = await untilClosed(client);
    expect(last).toMatchObject({ type: 'connack', sessionPresent: false });
    expect(last !== undefined && 'reasonCode' in last && last.reasonCode).toBeGreaterThanOrEqual(0x80);
    expect(more).toEqual([]);
  });

  it.each([
    ['malformed', (client: TestClient) => client.send(Buffer.from('3600', 'hex'))],
    ['a second CONNECT', (client: TestClient) => client.sendConnect()],
    ['an alias never bound', (client: TestClient) => client.publish({ topicName: '', properties: { topicAlias: 1 } })],
    ['a wildcard', (client: TestClient) => client.publish({ topicName: 'a/#' })],
  ])('in DISCONNECT closes the connection: %s [MQTT-4.13.2-1]', async (_, act) => {
    await using broker = await start();
    const client = await broker.connect();
    act(client);
    const [last, ...more] = await untilClosed(client);
    expect(last?.type).toBe('disconnect');
    expect(last !== undefined && 'reasonCode' in last && last.reasonCode).toBeGreaterThanOrEqual(0x80);
    expect(more).toEqual([]);
  });
});

describe('The topic alias maximum of the server', () => {
  it('allows every alias from 1 to the maximum [MQTT-3.3.2-12]', async () => {
    await using broker = await start({ limits: { topicAliasMaximum: 5 } });
    const watcher = await broker.connect();
    await watcher.subscribe('t/#');
    const client = await broker.connect();
    expect(client.connack.properties?.topicAliasMaximum).toBe(5);
    for (const topicAlias of [1, 2, 3, 4, 5])
      client.publish({ topicName: `t/${topicAlias}`, properties: { topicAlias } });
    for (const topicAlias of [5, 4, 3, 2, 1]) client.publish({ topicName: '', properties: { topicAlias } });
    await broker.idle();
    const topics = watcher.pending.map((packet) => (packet.type === 'publish' ? packet.topicName : packet.type));
    expect(topics).toEqual(['t/1', 't/2', 't/3', 't/4', 't/5', 't/5', 't/4', 't/3', 't/2', 't/1']);
    expect(client.isOpen).toBe(true);
  });

  it('can be 0, so that an alias causes 0x94 [MQTT-3.2.2-18]', async () => {
    await using broker = await start({ limits: { topicAliasMaximum: 0 } });
    const client = await broker.connect();
    expect(client.connack.properties?.topicAliasMaximum).toBe(0);
    client.publish({ topicName: 't', properties: { topicAlias: 1 } });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.topicAliasInvalid);
    await client.closed;
  });
});

describe('A PUBLISH that is not permitted', () => {
  it.each([1, 2] as const)(
    'is acknowledged to an MQTT 3.1.1 client at QoS %i, and discarded [MQTT311-3.3.5-2]',
    async (qos) => {
      await using broker = await start({ hooks: denyPublish });
      const watcher = await broker.connect();
      await watcher.subscribe('#', { qos: 2 });
      const client = await broker.connect({ version: 4 });
      const packetId = client.publish({ topicName: 't', qos });
      await broker.idle();
      const [answer] = client.pending;
      if (client.isOpen) expect(answer).toMatchObject({ type: qos === 1 ? 'puback' : 'pubrec', packetId });
      else expect(answer).toBeUndefined();
      expect(watcher.pending).toEqual([]);
    },
  );
});
