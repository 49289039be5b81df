// Each change that a plug-in makes to a client, packet or subscription is applied completely, or refused with a reason.

import { inspect } from 'node:util';
import { describe, expect, it, jest } from '@jest/globals';
import { publishChange } from '../../src/api/aedes/handler-changes.js';
import { asPublish } from '../../src/api/aedes/packet-conversion.js';
import { type Aedes, assigning, install, start } from '../support/plugin-fixture.js';

const PERSISTENT = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
const WILL = { topicName: 'state', payload: Buffer.from('off'), qos: 0, retain: false, properties: undefined } as const;
const LARGE = 'k'.repeat(4096);
const containing = (text: string) => expect.stringContaining(text);

const authenticating = (fields: object) =>
  assigning({ authenticate: (client, _name, _password, done) => done(null, Boolean(Object.assign(client, fields))) });
const connecting = (fields: object) =>
  assigning({
    preConnect: (_client, packet, done) =>
      done(null, Boolean(packet.clientId === 'watcher' || Object.assign(packet, fields))),
  });
const publishing = (fields: object) =>
  assigning({ authorizePublish: (_client, packet, done) => done(void Object.assign(packet, fields)) });
const subscribing = (fields: object) =>
  assigning({ authorizeSubscribe: (_client, asked, done) => done(null, { ...asked, ...fields }) });

describe('a client', () => {
  it('gets the id and user name that authenticate assigns', async () => {
    const rules = ['allow all user=account #'];
    await using broker = await start([authenticating({ id: 7, username: 'account' })], { auth: { acl: { rules } } });
    const first = await broker.connect({ clientId: 'phone', username: 'ann' });
    expect((await first.subscribe('t')).reasonCodes).toEqual([0]);
    await broker.connect({ clientId: 'tablet', username: 'ann' });
    await first.closed;
    expect(Object.keys(broker.broker.aedes.clients)).toEqual(['7']);
  });

  it('loses its session if authenticate assigns clean', async () => {
    await using broker = await start([authenticating({ clean: true })], { auth: { anonymous: 'loopback' } });
    await (await broker.connect(PERSISTENT)).subscribe('t');
    expect((await broker.connect(PERSISTENT)).connack.sessionPresent).toBe(false);
  });

  it.each([{ id: '' }, { id: {} }, { clean: 'yes' }, { username: 7 }])('is refused for %j', async (fields) => {
    await using broker = await start([authenticating(fields)]);
    expect((await broker.open().connect({ clientId: 'a', username: 'ann' })).reasonCode).toBe(0x87);
    expect(broker.logged).toContainEqual(containing('plug-in p1: authenticate left an invalid result'));
  });

  it.each(['id', 'clean', 'version', 'username', 'will'])('keeps its %s once it is connected', async (field) => {
    await using broker = await start([(aedes) => aedes.on('client', (client) => Reflect.set(client, field, 'x'))]);
    await broker.connect({ clientId: 'a' });
    expect(Reflect.get(Object(broker.broker.aedes.clients['a']), field)).not.toBe('x');
    expect(broker.logged).toContainEqual(containing(`plug-in p1: an assignment to client.${field} is ignored`));
  });
});

describe('preConnect', () => {
  const will = { topic: 'gone', payload: 'new', properties: { contentType: 'text/plain' } };

  it.each([
    ['adds', undefined, will, [{ topicName: 'gone', properties: { contentType: 'text/plain' } }]],
    ['replaces', WILL, will, [{ topicName: 'gone' }]],
    ['removes', WILL, undefined, []],
  ])('%s a will', async (_, sent, assigned, published) => {
    await using broker = await start([connecting({ will: assigned })]);
    const watcher = await broker.connect({ clientId: 'watcher' });
    await watcher.subscribe('#');
    await broker.connect({ clientId: 'a', ...(sent && { will: sent }) });
    broker.broker.aedes.clients['a']?.close();
    await broker.idle();
    expect(watcher.pending).toMatchObject(published);
  });

  it('cannot add a will that the access rules deny', async () => {
    await using broker = await start([connecting({ will })], { auth: { acl: { rules: ['deny all #'] } } });
    expect((await broker.open().connect({ clientId: 'a' })).reasonCode).toBe(0x87);
  });

  it('tells an MQTT 5 client its new keep alive', async () => {
    await using broker = await start([connecting({ keepalive: 7 })]);
    expect((await broker.connect()).connack.properties?.serverKeepAlive).toBe(7);
  });

  it.each([
    { clientId: null },
    { keepalive: -1 },
    { password: 5 },
    { will: { topic: '#' } },
    { will: { topic: 't', qos: 3 } },
  ])('refuses the client for %j', async (fields) => {
    await using broker = await start([connecting(fields)]);
    expect((await broker.open().connect({ clientId: 'a' })).reasonCode).toBe(0x87);
    expect(broker.logged).toContainEqual(containing('plug-in p1: preConnect left an invalid result'));
  });
});

describe('a message', () => {
  it('gets the properties of authorizePublish, as a will does', async () => {
    const properties = { userProperties: { by: 'plug-in' }, messageExpiryInterval: 60 };
    await using broker = await start([publishing({ properties })]);
    const watcher = await broker.connect();
    await watcher.subscribe('#');
    (await broker.connect({ clientId: 'a', will: WILL })).publish({
      topicName: 't',
      properties: { contentType: 'old' },
    });
    await broker.idle();
    broker.broker.aedes.clients['a']?.close();
    await broker.idle();
    const expected = { userProperties: [['by', 'plug-in']], messageExpiryInterval: 60 };
    expect(watcher.pending.map((one) => Object(one).properties)).toEqual([expected, expected]);
  });

  it('looks like a plain object to a handler that keeps it and reads it later', async () => {
    const kept: object[] = [];
    await using broker = await start([
      assigning({
        authorizePublish: (_client, packet, done) => done(void kept.push(packet)),
        authorizeForward: (_client, packet) => (kept.push(packet) > 0 ? packet : null),
      }),
    ]);
    const client = await broker.connect();
    await client.subscribe('t');
    client.publish({ topicName: 't', payload: LARGE, properties: { contentType: 'text' } });
    await client.receive('publish');
    const [payload, correlationData] = [Buffer.from(LARGE), Buffer.from('id')];
    await broker.broker.publish({
      topicName: 't',
      payload,
      properties: { contentType: 'text', correlationData },
      qos: 0,
    });
    await client.receive('publish');
    for (const reused of [payload, correlationData]) reused.fill(0);
    expect(kept).toHaveLength(3);
    for (const packet of kept) {
      expect(inspect(packet)).toMatch(/payload: <Buffer 6b 6b.*contentType: 'text'/s);
      expect(JSON.parse(JSON.stringify(packet)).properties.contentType).toBe('text');
      expect({ ...packet }).toMatchObject({ payload: Buffer.from(LARGE), properties: { contentType: 'text' } });
    }
    expect(String(Object(kept[2]).properties.correlationData)).toBe('id');
  });

  it('has its properties converted only if a handler reads them', () => {
    const iterate = jest.fn(() => [].values());
    const userProperties = Object.assign([], { [Symbol.iterator]: iterate });
    const packet = { ...WILL, dup: false, packetId: 0, properties: { userProperties } };
    const given = asPublish(packet);
    expect(publishChange(packet, given, () => {})).toBeUndefined();
    expect(iterate).not.toHaveBeenCalled();
    expect(given.properties).toBe(given.properties);
    expect(iterate).toHaveBeenCalledTimes(1);
  });

  it.each<[string, (packet: { properties?: object | undefined }) => unknown, string | undefined]>([
    ['deletes', (packet) => delete packet.properties, undefined],
    ['clears', (packet) => Object.assign(packet, { properties: undefined }), undefined],
    ['edits', (packet) => Object.assign(packet.properties ?? {}, { contentType: 'new' }), 'new'],
  ])('is changed if authorizePublish %s its properties', async (_, change, contentType) => {
    await using broker = await start([
      assigning({ authorizePublish: (_client, packet, done) => done(void change(packet)) }),
    ]);
    const client = await broker.connect();
    await client.subscribe('t');
    client.publish({ topicName: 't', properties: { contentType: 'old' } });
    expect((await client.receive('publish')).properties?.contentType).toBe(contentType);
  });

  it.each(['key', LARGE])(
    'is changed by authorizeForward for one subscriber only, even in place (%#)',
    async (sent) => {
      const authorizeForward: Aedes['authorizeForward'] = ({ id }, packet) => {
        if (id === 'guest') delete packet.properties?.userProperties;
        if (id === 'guest' && Buffer.isBuffer(packet.payload)) packet.payload.fill('*');
        return packet;
      };
      await using broker = await start([assigning({ authorizeForward })]);
      const clients = [await broker.connect({ clientId: 'guest' }), await broker.connect()];
      for (const client of clients) await client.subscribe('t');
      clients[0]?.publish({ topicName: 't', payload: sent, properties: { userProperties: [['internal', 'yes']] } });
      const received = await Promise.all(clients.map((client) => client.receive('publish')));
      expect(received.map(({ payload, properties }) => [String(payload), properties?.userProperties])).toEqual([
        ['*'.repeat(sent.length), undefined],
        [sent, [['internal', 'yes']]],
      ]);
    },
  );

  it.each([0, 1] as const)('that is withheld from a group member goes to another, at QoS %i', async (qos) => {
    const authorizeForward: Aedes['authorizeForward'] = ({ id }, packet) =>
      id === 'reader' || String(packet.payload) === 'junk' ? null : packet;
    await using broker = await start([assigning({ authorizeForward })]);
    const members = [await broker.connect(PERSISTENT), await broker.connect()];
    for (const member of members) await member.subscribe('$share/g/t', { qos });
    for (const payload of ['1', 'junk', '2', '3']) await broker.broker.publish({ topicName: 't', payload, qos });
    await broker.idle();
    expect(members.map(({ pending }) => pending.map((one) => String(Object(one).payload)))).toEqual([
      [],
      ['1', '2', '3'],
    ]);
  });
});

it('a subscription gets the options of authorizeSubscribe', async () => {
  await using broker = await start([subscribing({ nl: true }), subscribing({ rap: true, rh: 2 })]);
  await (await broker.connect({ clientId: 'a' })).subscribe('t');
  expect(broker.broker.aedes.clients['a']?.subscriptions['t']).toMatchObject({ nl: true, rap: true, rh: 2 });
});

it('a client ends a changed subscription with its own filter, also after a restart', async () => {
  const prefixing = assigning({
    authorizeSubscribe: (_client, asked, done) => done(null, { ...asked, topic: `tenant/${asked.topic}` }),
  });
  await using broker = await start([prefixing]);
  await (await broker.connect(PERSISTENT)).subscribe(['a', 'tenant/a', '$share/g/b'], { qos: 1 });
  await broker.restart();
  await install(broker, [prefixing]);
  const client = await broker.connect(PERSISTENT);
  expect((await client.unsubscribe(['tenant/a', '$share/g/b'])).reasonCodes).toEqual([0, 0]);
  expect(Object.keys(broker.broker.aedes.clients['reader']?.subscriptions ?? {})).toEqual(['tenant/a']);
});

const refusing: Aedes['authorizePublish'] = (_client, _packet, done) => done(new Error('not JSON'));
const forwarding = (fields: object) => assigning({ authorizeForward: (_client, packet) => ({ ...packet, ...fields }) });

it.each([
  ['authorizePublish refused it: not JSON', assigning({ authorizePublish: refusing })],
  ['authorizePublish did not call back in time', assigning({ authorizePublish: () => {} })],
  ['authorizePublish failed: null', assigning({ authorizePublish: () => Promise.reject(null) })],
  ['authorizePublish changed it to secret', publishing({ topic: 'secret' })],
  ['authorizePublish cannot change packet.qos', publishing({ qos: 2 })],
  ['authorizePublish cannot set packet.properties.topicAlias', publishing({ properties: { topicAlias: 1 } })],
  ['authorizePublish left an invalid result: packet.properties', publishing({ properties: { contentType: 5 } })],
  ['authorizeSubscribe cannot raise the qos', subscribing({ qos: 2 })],
  ['authorizeSubscribe left an invalid result', subscribing({ topic: 'a/#/b' })],
  ['authorizeForward returned nothing', assigning({ authorizeForward: () => {} })],
  ['authorizeForward cannot change packet.qos', forwarding({ qos: 2 })],
  ['preConnect cannot change packet.protocolVersion', connecting({ protocolVersion: 4 })],
])('the log names the plug-in: %s', async (text, plugin) => {
  await using broker = await start([() => {}, plugin], { auth: { acl: { rules: ['allow all t'] } } });
  const client = await broker.connect();
  await client.subscribe('t');
  client.publish({ topicName: 't' });
  await broker.idle();
  await broker.advance('2s');
  expect(broker.logged).toContainEqual(containing(`plug-in p2: ${text}`));
});
