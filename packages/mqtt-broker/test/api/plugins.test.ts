// Handlers that plug-ins assign to `broker.aedes`: their order, and their failures.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { Authenticator } from '../../src/access/authenticator.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker } from '../../src/testing/index.js';
import { type Aedes, assigning, type Plugin, start } from '../support/plugin-fixture.js';

const remote = { address: '192.0.2.7', port: 4711, scope: 'remote' } as const;
const fail = (): never => {
  throw new TypeError('a bug');
};
const codeFor = async (broker: TestBroker, credentials: { username?: string; password?: string }) =>
  (await broker.open({ peer: remote }).connect({ clientId: credentials.username ?? 'anonymous', ...credentials }))
    .reasonCode;
const PERSISTENT = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };

describe('authenticate', () => {
  const builtIn: Authenticator = {
    authenticate: ({ username, password }) => {
      if (username !== 'admin') return { kind: 'unknown' };
      if (String(password) === 'right') return { kind: 'accepted', username };
      return { kind: 'refused', reasonCode: ReasonCode.badUserNameOrPassword, why: 'wrong password' };
    },
  };
  const acceptsAll = assigning({ authenticate: (_client, _username, _password, done) => done(null, true) });
  const logs: Plugin = (aedes) => {
    const previous = aedes.authenticate;
    aedes.authenticate = (...args) => previous(...args);
  };

  it('admits remote users, but overrides neither built-in users nor the rule for anonymous clients', async () => {
    await using broker = await start([acceptsAll], { hooks: { authenticators: [builtIn] } });
    expect(await codeFor(broker, { username: 'ann', password: 'any' })).toBe(0);
    expect(await codeFor(broker, { username: 'admin', password: 'right' })).toBe(0);
    expect(await codeFor(broker, { username: 'admin', password: 'wrong' })).toBe(ReasonCode.badUserNameOrPassword);
    expect(await codeFor(broker, {})).toBe(ReasonCode.notAuthorized);
    expect(Object.values(broker.broker.aedes.clients).map(({ username }) => username)).toEqual(['ann', 'admin']);
  });

  it.each([
    ['no handler', [assigning({})], ReasonCode.notAuthorized],
    ['a wrapper of the default handler', [logs], ReasonCode.notAuthorized],
    ['two wrappers', [logs, logs], ReasonCode.notAuthorized],
    ['a wrapper before a handler', [logs, acceptsAll], 0],
    ['a wrapper after a handler', [acceptsAll, logs], 0],
    [
      'one of two that refuses',
      [assigning({ authenticate: (_c, _u, _p, done) => done(null, false) }), acceptsAll],
      0x87,
    ],
  ])('answers a remote user with %s', async (_, plugins, code) => {
    await using broker = await start(plugins);
    expect(await codeFor(broker, { username: 'ann', password: 'any' })).toBe(code);
  });
});

describe('a refused request', () => {
  const errorFor = (topic: string) => (topic === 'plugin' ? new Error('a private detail') : null);
  const plugin = assigning({
    authorizePublish: (_client, { topic }, done) => done(errorFor(topic)),
    authorizeSubscribe: (_client, asked, done) => done(errorFor(asked.topic), asked),
  });
  const options = {
    auth: { acl: { rules: ['deny all rule', 'allow all #'] } },
    hooks: {
      onPublish: ({ topicName }) => (topicName === 'hook' ? 'deny' : 'allow'),
      onSubscribe: ({ topicFilter }) => (topicFilter === 'hook' ? 'deny' : 'allow'),
    },
  } satisfies Parameters<typeof start>[1];

  it.each([
    ['rule', 'the access rules do not allow it'],
    ['plugin', 'a plug-in of the broker refused it'],
    ['hook', 'a hook or an authorizer of the broker refused it'],
  ])('tells an MQTT 5 client that a %s has refused it', async (topicName, reasonString) => {
    await using broker = await start([plugin], options);
    const client = await broker.connect();
    expect(await client.subscribe(['other', topicName])).toMatchObject({
      reasonCodes: [0, 0x87],
      properties: { reasonString: `"${topicName}": ${reasonString}` },
    });
    const refusal = { reasonCode: 0x87, properties: { reasonString } };
    client.publish({ topicName, qos: 2 });
    expect(await client.receive('pubrec')).toMatchObject(refusal);
    client.publish({ topicName: 'retained', payload: 'delays the next ack', retain: true, qos: 1 });
    client.publish({ topicName, qos: 1 });
    expect([await client.receive('puback'), await client.receive('puback')]).toMatchObject([{}, refusal]);
  });

  it('is acknowledged to an MQTT 3 client, also behind a pending ack', async () => {
    await using broker = await start([plugin], options);
    const client = await broker.connect({ version: 4 });
    client.publish({ topicName: 'retained', payload: 'delays the next ack', retain: true, qos: 1 });
    client.publish({ topicName: 'plugin', qos: 1 });
    await broker.idle();
    expect(client.pending.map(({ type }) => type)).toEqual(['puback', 'puback']);
  });
});

describe('authorizePublish and authorizeSubscribe', () => {
  it('of all plug-ins run in order, between two checks of the access rules', async () => {
    const seen: string[] = [];
    const redirects = assigning({
      authorizePublish: async (_client, packet, done) => {
        seen.push(packet.topic);
        packet.topic = packet.topic.replace('to/', '');
        await Promise.resolve();
        done();
        done(new Error('a second callback is ignored'));
      },
      authorizeSubscribe: (_client, asked, done) => done(null, { ...asked, topic: asked.topic.replace('to/', '') }),
    });
    const filters = assigning({
      authorizePublish: (_client, { topic }, done) => done(topic === 'junk' ? new Error('junk') : null),
      authorizeSubscribe: (_client, asked, done) => done(asked.topic === 'junk' ? new Error('junk') : null, asked),
    });
    await using broker = await start([redirects, filters], {
      auth: { acl: { rules: ['deny all secret', 'allow all #'] } },
    });
    const client = await broker.connect();
    const topics = ['secret', 'to/secret', 'to/junk', 'to/open'];
    expect((await client.subscribe(topics)).reasonCodes).toEqual([0x87, 0x87, 0x87, 0]);
    for (const topicName of topics) client.publish({ topicName, qos: 1 });
    await broker.idle();
    expect(client.pending.flatMap((one) => (one.type === 'puback' ? [one.reasonCode] : []))).toEqual([
      0x87, 0x87, 0x87, 0,
    ]);
    expect(client.pending.filter(({ type }) => type === 'publish')).toMatchObject([{ topicName: 'open' }]);
    expect(seen).toEqual(topics.slice(1));
    const [known] = Object.values(broker.broker.aedes.clients);
    await new Promise((done) =>
      known?.subscribe(
        ['secret', 'more'].map((topic) => ({ topic, qos: 0 })),
        done,
      ),
    );
    expect(Object.keys(known?.subscriptions ?? {})).toEqual(['open', 'more']);
  });

  it('check and modify a will at CONNECT', async () => {
    const authorizePublish: Aedes['authorizePublish'] = (client, packet, done) => {
      packet.topic = `${client?.id}/${packet.topic}`;
      done(client?.id === 'ann' ? null : new Error('no'));
    };
    await using broker = await start([assigning({ authorizePublish })]);
    const will = {
      topicName: 'state',
      payload: Buffer.from('off'),
      qos: 0,
      retain: false,
      properties: undefined,
    } as const;
    expect((await broker.open().connect({ clientId: 'bob', will })).reasonCode).toBe(ReasonCode.notAuthorized);
    const watcher = await broker.connect();
    await watcher.subscribe('#');
    await broker.connect({ clientId: 'ann', will });
    broker.broker.aedes.clients['ann']?.close();
    expect((await watcher.receive('publish')).topicName).toBe('ann/state');
  });

  it.each([
    ['a plug-in', 'north/state'],
    ['hooks.aedes', 'state'],
  ])('of %s give a delayed will the same topic as a message', async (kind, topic) => {
    const authorizePublish = (_client: unknown, packet: { topic: string }, done: (error: null) => void): void => {
      packet.topic = `north/${packet.topic}`;
      done(null);
    };
    await using broker = await (kind === 'a plug-in'
      ? start([assigning({ authorizePublish })])
      : start([], { hooks: { aedes: { authorizePublish } } }));
    const watcher = await broker.connect();
    await watcher.subscribe('#');
    const message = { topicName: 'state', payload: Buffer.from('off'), qos: 0, retain: false } as const;
    const will = { ...message, properties: { willDelayInterval: 60 } };
    (await broker.connect({ clientId: 'ann', will, properties: { sessionExpiryInterval: 60 } })).publish(message);
    expect((await watcher.receive('publish')).topicName).toBe(topic);
    broker.broker.aedes.clients['ann']?.close();
    await broker.connect({ clientId: 'ann' }); // a clean start makes the will due
    expect((await watcher.receive('publish')).topicName).toBe(topic);
  });

  const FAILING: Record<string, Aedes['authorizePublish']> = {
    throws: fail,
    rejects: async () => fail(),
    hangs: () => {},
    'sets an invalid topic': (_client, packet, done) => done(void Object.assign(packet, { topic: 'a/#' })),
    'sets an invalid payload': (_client, packet, done) => done(void Object.assign(packet, { payload: {} })),
  };
  const slow = assigning({ authorizePublish: (_client, _packet, done) => void Promise.resolve().then(() => done()) });

  it.each(Object.entries(FAILING))('that %s leaves the message unacknowledged', async (_, authorizePublish) => {
    for (const before of [[], [slow]]) {
      await using broker = await start([...before, assigning({ authorizePublish })]);
      const client = await broker.connect();
      client.publish({ topicName: 't', qos: 1 });
      await broker.advance('2s');
      await client.closed;
      expect(client.pending).toMatchObject([{ type: 'disconnect', reasonCode: ReasonCode.serverBusy }]);
    }
  });
});

it.each([
  ['throws', fail],
  ['is async', async () => fail()],
  ['returns true', () => true],
  ['returns an invalid packet', () => ({ topic: '#' })],
])('a persistent session retains a message whose authorizeForward %s', async (_, handler) => {
  await using broker = await start([(aedes) => Object.assign(aedes, { authorizeForward: handler })]);
  const reader = await broker.connect(PERSISTENT);
  await reader.subscribe('t', { qos: 1 });
  await broker.broker.publish({ topicName: 't', payload: 'kept', qos: 1 });
  await broker.advance('1s');
  await reader.closed;
  broker.broker.aedes.authorizeForward = (_client, packet) => packet;
  expect(String((await (await broker.connect(PERSISTENT)).receive('publish')).payload)).toBe('kept');
});

it.each([
  ['throw', fail],
  ['reject', async () => fail()],
  ['hang', () => new Promise<void>(() => {})],
])('published and listeners that %s affect neither messages nor other listeners', async (_, failing) => {
  const seen: string[] = [];
  await using broker = await start([
    (aedes) => {
      aedes.published = failing;
      for (const event of ['client', 'subscribe', 'publish'] as const) aedes.on(event, failing);
      aedes.on('client', (client) => client.on('connected', failing));
      aedes.on('publish', ({ payload }) => seen.push(String(payload)));
    },
  ]);
  const client = await broker.connect();
  await client.subscribe('t');
  for (const payload of ['1', '2']) client.publish({ topicName: 't', payload, qos: 1 });
  await broker.advance('2s');
  expect(client.pending.map(({ type }) => type).sort()).toEqual(['puback', 'puback', 'publish', 'publish']);
  expect(seen).toEqual(['1', '2']);
});

describe('while a client connects', () => {
  const ann = { ...PERSISTENT, username: 'ann', password: 'any' };
  const isOwn = (client: unknown, topic: string) => topic.startsWith(`${Object(client).username}/`);
  const ownTopics = assigning({
    authenticate: (_client, _username, _password, done) => done(null, true),
    authorizePublish: (client, { topic }, done) => done(isOwn(client, topic) ? null : new Error('foreign topic')),
    authorizeSubscribe: (client, asked, done) => done(null, isOwn(client, asked.topic) ? asked : null),
  });

  it.each(['ann/#', '$share/workers/ann/#'])('a per-user rule keeps the queue of %s', async (filter) => {
    await using broker = await start([ownTopics]);
    const reader = await broker.connect(ann);
    expect((await reader.subscribe([filter, '$share/ann/bob/#'], { qos: 1 })).reasonCodes).toEqual([1, 0x87]);
    reader.disconnect();
    await broker.broker.publish({ topicName: 'ann/door', payload: Buffer.from('open'), qos: 1 });
    expect(String((await (await broker.connect(ann)).receive('publish')).payload)).toBe('open');
  });

  it('a released session does not pass to a user for whom the handler changes its filter', async () => {
    const mounts = assigning({
      authenticate: (_client, _username, _password, done) => done(null, true),
      authorizeSubscribe: (client, asked, done) => {
        const root = `${Reflect.get(client, 'username').split('-')[0]}/`;
        done(null, Object.assign(asked, { topic: asked.topic.startsWith(root) ? asked.topic : root + asked.topic }));
      },
    });
    await using broker = await start([mounts]);
    const reader = await broker.connect(ann);
    await reader.subscribe('door', { qos: 1 });
    reader.disconnect();
    await broker.broker.publish({ topicName: 'ann/door', payload: Buffer.from('open'), qos: 1 });
    await broker.running.admin.sessionReleases.release({ clientId: ann.clientId });
    const { reasonCode } = await broker.open().connect({ ...ann, username: 'bob' });
    expect(reasonCode).toBe(ReasonCode.clientIdentifierNotValid);
    const heir = await broker.connect({ ...ann, username: 'ann-2' });
    expect(String((await heir.receive('publish')).payload)).toBe('open');
  });

  it('a per-user rule applies to the will', async () => {
    await using broker = await start([ownTopics]);
    const codeOfWill = async (topicName: string) => {
      const will = {
        topicName,
        payload: Buffer.from('offline'),
        qos: 0,
        retain: false,
        properties: undefined,
      } as const;
      return (await broker.open().connect({ ...ann, will })).reasonCode;
    };
    expect([await codeOfWill('bob/state'), await codeOfWill('ann/state')]).toEqual([0x87, 0]);
  });

  it('preConnect cannot assign the client id of a bridge', async () => {
    const renames = assigning({
      preConnect: (_client, packet, done) => done(null, Boolean(Object.assign(packet, { clientId: '$bridge/cloud' }))),
    });
    await using broker = await start([renames]);
    expect((await broker.open().connect({ clientId: 'cloud' })).reasonCode).toBe(ReasonCode.clientIdentifierNotValid);
  });

  it('hooks.aedes checks automatic subscriptions', async () => {
    await using broker = await TestBroker.start({
      meta: createMemoryMeta(),
      autoSubscribe: ['open/#', 'secret/#'],
      hooks: {
        aedes: { authorizeSubscribe: (_client, asked, done) => done(null, asked.topic === 'open/#' ? asked : null) },
      },
    });
    const client = await broker.connect();
    for (const topicName of ['secret/key', 'open/door'])
      await broker.broker.publish({ topicName, payload: Buffer.from('value'), qos: 0 });
    expect((await client.receive('publish')).topicName).toBe('open/door');
  });
});

it('client.conn closes with the connection', async () => {
  await using broker = await start([]);
  const client = await broker.connect({ clientId: 'sensor' });
  const closed = new Promise((resolve) =>
    broker.broker.aedes.clients['sensor']?.conn.once('close', () => resolve(true)),
  );
  client.disconnect();
  expect(await closed).toBe(true);
});
