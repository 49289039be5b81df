// `broker.aedes`, `hooks.aedes`, authenticators and the authorizer.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { Client } from 'aedes';
import type { Credentials } from '../../src/access/authenticator.js';
import type { Authorizer } from '../../src/access/authorizer.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

const start = (options: Partial<TestBrokerOptions> = {}) => TestBroker.start({ meta: createMemoryMeta(), ...options });
setFlagsFromString('--expose-gc');
const collect: () => void = runInNewContext('gc');
const remote = { address: '192.0.2.7', port: 4711, scope: 'remote' } as const;

describe('aedes events', () => {
  it('report connect and disconnect in the order of aedes', async () => {
    await using broker = await start();
    const events: string[] = [];
    const { aedes } = broker.broker;
    for (const name of ['client', 'clientReady', 'clientDisconnect', 'keepaliveTimeout'] as const) {
      aedes.on(name, (client: Client) => events.push(`${name} ${client.id}`));
    }
    aedes.on('clientError', (client, error) => events.push(`clientError ${client.id} ${error.message.slice(0, 10)}`));
    const polite = await broker.connect({ clientId: 'polite' });
    await broker.idle();
    expect(aedes.connectedClients).toBe(1);
    polite.disconnect();
    await polite.closed;
    await broker.idle();
    const rude = await broker.connect({ clientId: 'rude', keepAlive: 1 });
    await broker.advance('5s');
    await rude.closed;
    expect(events).toEqual([
      'client polite',
      'clientReady polite',
      'clientDisconnect polite',
      'client rude',
      'clientReady rude',
      'keepaliveTimeout rude',
      'clientError rude keep alive',
      'clientDisconnect rude',
    ]);
    expect(aedes.connectedClients).toBe(0);
  });

  it('support client ids that are Object.prototype properties', async () => {
    await using broker = await start();
    for (const clientId of ['__proto__', 'constructor', 'hasOwnProperty', 'toString']) {
      const client = await broker.connect({ clientId });
      await client.subscribe(clientId);
      client.publish({ topicName: clientId, payload: 'x' });
      expect((await client.receive('publish')).topicName).toBe(clientId);
      client.disconnect();
    }
  });
});

describe('The aedes client registry', () => {
  it('contains every client, even without event listeners', async () => {
    await using broker = await start();
    const { aedes } = broker.broker;
    const registry = aedes.clients as Record<string, Client>;
    const ann = await broker.connect({ clientId: 'ann' });
    const bob = await broker.connect({ clientId: 'bob' });
    expect(aedes.connectedClients).toBe(2);
    expect([registry['ann']?.id, registry['nobody']]).toEqual(['ann', undefined]);
    registry['ann']?.close();
    await ann.closed;
    const gone: string[] = [];
    aedes.on('clientDisconnect', ({ id }) => gone.push(id));
    bob.disconnect();
    await bob.closed;
    await broker.idle();
    expect(gone).toEqual(['bob']);
    await broker.connect({ clientId: 'cid' });
    expect(Object.keys(registry)).toEqual(['cid']);
    expect(aedes.connectedClients).toBe(1);
  });
});

describe('broker.aedes, first used while clients are connected', () => {
  it('lists them, and applies handlers to them', async () => {
    await using broker = await start();
    const ann = await broker.connect({ clientId: 'ann', cleanStart: false });
    await ann.subscribe('t/#', { qos: 1 });
    const { aedes } = broker.broker;
    expect(aedes.clients['ann']).toMatchObject({
      connected: true,
      clean: false,
      version: 5,
      subscriptions: { 't/#': { qos: 1 } },
      connDetails: { ipAddress: 'memory' },
    });
    const published: string[] = [];
    aedes.on('publish', ({ topic }, client) => published.push(`${topic} ${client?.id}`));
    aedes.authorizePublish = (_client, packet, done) => {
      packet.topic = `t/${packet.topic}`;
      done();
    };
    aedes.authorizeForward = (_client, packet) => ({ ...packet, payload: `${packet.payload}!` });
    ann.publish({ topicName: 'a', payload: 'hi' });
    expect(await ann.receive('publish')).toMatchObject({ topicName: 't/a', payload: Buffer.from('hi!') });
    expect(published).toEqual(['t/a ann']);
    aedes.clients['ann']?.conn.destroy();
    await ann.closed;
  });

  it('registers a client that is still being authenticated', async () => {
    const seen: string[] = [];
    const authenticate = () => {
      broker.broker.aedes.on('clientReady', ({ id }) => seen.push(id));
      return { kind: 'accepted', username: undefined } as const;
    };
    await using broker: TestBroker = await start({ hooks: { authenticators: [{ authenticate }] } });
    await broker.connect({ clientId: 'ann' });
    expect(seen).toEqual(['ann']);
  });
});

it.each([{}, { aedes: {} }])('the CONNECT of a connected client is not retained, hooks: %j', async (hooks) => {
  const passwords: WeakRef<Buffer>[] = [];
  const authenticate = ({ username, password }: Credentials) => {
    if (password !== undefined) passwords.push(new WeakRef(password));
    return { kind: 'accepted', username } as const;
  };
  await using broker = await start({ hooks: { ...hooks, authenticators: [{ authenticate }] } });
  const client = await broker.connect({ clientId: 'ann', username: 'ann', password: 'secret' });
  await client.subscribe('a');
  await broker.idle();
  await new Promise((resolve) => setImmediate(resolve)); // a WeakRef pins its target for one iteration
  collect();
  expect(passwords.map((password) => password.deref())).toEqual([undefined]);
  expect((broker.broker.aedes.clients as Record<string, Client>)['ann']).toMatchObject({ clean: true });
});

describe('client.close() of aedes', () => {
  it('ends the connection with "administrative action"', async () => {
    await using broker = await start();
    const ready = new Promise<Client>((resolve) => broker.broker.aedes.once('clientReady', resolve));
    const client = await broker.connect();
    (await ready).close();
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.administrativeAction);
    await client.closed;
  });
});

describe('aedes.publish() and subscribe()', () => {
  it('go through the engine, and the $SYS messages of aedes are discarded', async () => {
    await using broker = await start();
    const { aedes } = broker.broker;
    const client = await broker.connect();
    await client.subscribe(['#', '$SYS/#']);
    const heard: string[] = [];
    const listen = (packet: { topic: string; payload: string | Buffer }, done: () => void) => {
      heard.push(`${packet.topic} ${packet.payload}`);
      done();
    };
    aedes.subscribe('from/client', listen, () => {});
    await new Promise((resolve) => {
      aedes.publish(
        { cmd: 'publish', topic: 'from/aedes', payload: 'hello', qos: 1, retain: false, dup: false },
        resolve,
      );
    });
    expect((await client.receive('publish')).payload.toString()).toBe('hello');
    client.publish({ topicName: 'from/client', payload: 'hi', qos: 1 });
    await broker.idle();
    aedes.unsubscribe('from/client', listen, () => {});
    client.publish({ topicName: 'from/client', payload: 'unheard' });
    await broker.idle();
    expect(heard).toEqual(['from/client hi']);
    const topics = client.pending.flatMap((packet) => (packet.type === 'publish' ? [packet.topicName] : []));
    expect(topics).toEqual(['from/client', 'from/client']);
  });
});

describe('preConnect', () => {
  it.each([
    ['an error', (done: (error: Error | null, success: boolean) => void) => done(new Error('banned'), false)],
    ['false', (done: (error: Error | null, success: boolean) => void) => done(null, false)],
    [
      'a throw',
      () => {
        throw new Error('bug');
      },
    ],
    ['a rejection', () => Promise.reject(new Error('no database'))],
  ])('refuses with %s', async (_, answer) => {
    await using broker = await start({
      hooks: { aedes: { preConnect: (_client, _packet, done) => answer(done) } }, // returns what it does
    });
    const client = broker.open();
    expect((await client.connect()).reasonCode).toBe(ReasonCode.notAuthorized);
    await client.closed;
  });

  it('that never calls back refuses the client after the timeout', async () => {
    await using broker = await start({
      hooks: { aedes: { preConnect: () => {} } },
      limits: { admissionTimeoutMs: 1000 },
    });
    const client = broker.open();
    client.sendConnect();
    await broker.advance('2s');
    await client.closed;
    expect(client.pending).toEqual([]);
  });
});

describe('The authenticate and authorize hooks of aedes', () => {
  it('behave as in aedes', async () => {
    await using broker = await start({
      auth: { anonymous: 'nowhere' },
      hooks: {
        aedes: {
          authenticate: (_client, username, password, done) => {
            if (username === 'ann' && String(password) === 'secret') setImmediate(done, null, true);
            else done(Object.assign(new Error('wrong'), { returnCode: 4 }), false);
          },
          authorizePublish: (client, packet, done) =>
            done(packet.topic === `of/${client?.id}` ? null : new Error('not yours')),
          authorizeSubscribe: (_client, subscription, done) =>
            setImmediate(done, null, subscription.topic === 'secret' ? null : subscription),
        },
      },
    });
    for (const version of [4, 5] as const) {
      const connack = await broker.open({ version }).connect({ username: 'ann', password: 'wrong' });
      expect(connack.reasonCode).toBe(ReasonCode.badUserNameOrPassword);
    }
    const ann = await broker.connect({ clientId: 'a', username: 'ann', password: 'secret' });
    expect((await ann.subscribe(['of/a', 'secret'])).reasonCodes).toEqual([0, ReasonCode.notAuthorized]);
    ann.publish({ topicName: 'of/b', qos: 1 });
    expect((await ann.receive('puback')).reasonCode).toBe(ReasonCode.notAuthorized);
    ann.publish({ topicName: 'of/a', payload: 'mine' });
    expect((await ann.receive('publish')).payload.toString()).toBe('mine');
  });

  it('deny if they are async functions that reject', async () => {
    const noDatabase = () => Promise.reject(new Error('no database'));
    await using closed = await start({ hooks: { aedes: { authenticate: noDatabase } } });
    await expect(closed.open().connect()).rejects.toThrow(/closed/);

    await using broker = await start({
      hooks: {
        aedes: {
          authorizePublish: async (_client, { topic }, done) => {
            if (topic === 'a') done(null);
            await noDatabase();
          },
          authorizeSubscribe: noDatabase,
        },
      },
    });
    const client = await broker.connect();
    expect((await client.subscribe('a')).reasonCodes).toEqual([ReasonCode.unspecifiedError]);
    client.publish({ topicName: 'a', qos: 1 });
    expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.noMatchingSubscribers); // the first answer counts
    client.publish({ topicName: 'b', qos: 1 }); // not denied, so the client keeps it
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.serverBusy);
  });
});

describe('Anonymous clients', () => {
  const lines: string[] = [];
  const logger = {
    trace: () => {},
    debug: () => {},
    info: (_fields: object | string, message?: string) => lines.push(message ?? ''),
    warn: () => {},
    error: () => {},
    child: () => logger,
  };

  it('are accepted only from this machine, and the refusal names the command that would admit them', async () => {
    await using broker = await start({ logger });
    await broker.connect();
    for (const [version, code] of [
      [5, ReasonCode.notAuthorized],
      [4, ReasonCode.notAuthorized],
    ] as const) {
      const client = broker.open({ version, peer: remote });
      expect((await client.connect()).reasonCode).toBe(code);
      await client.closed;
    }
    expect(lines.at(-1)).toBe(
      'a client was refused: it is anonymous, and only clients on this machine may be anonymous; to add a user: ' +
        "new AccessStore(meta).setUser(name, password); to allow all clients: the option auth: { anonymous: 'everywhere' }",
    );
    await broker.open({ peer: remote }).connect({ username: 'ann', password: 'secret' });
    expect(lines.at(-1)).toMatch(/: no users exist yet, so "ann" cannot be verified, and only .*; to add a user: new/);
    await broker.open({ peer: { ...remote, through: 'an HTTP proxy' } }).connect();
    expect(lines.at(-1)).toMatch(/anonymous, and it connected through an HTTP proxy; to add a user/);
    lines.length = 0;
    for (let i = 0; i < 100; i++) await broker.open({ peer: remote }).connect();
    expect(lines.length).toBeLessThan(25); // a flood of refusals does not flood the log
  });

  it("are refused with only the application's command to add a user, if anonymous access is off", async () => {
    lines.length = 0;
    const advice = { addUser: 'users add NAME', allowAnonymous: 'open the door' };
    await using broker = await start({ logger, auth: { anonymous: 'nowhere', advice } });
    expect((await broker.open().connect()).reasonCode).toBe(ReasonCode.notAuthorized);
    expect(lines.at(-1)).toBe(
      'a client was refused: it is anonymous, and anonymous clients are not allowed; to add a user: users add NAME',
    );
  });

  it('are accepted from any address if that is configured', async () => {
    await using broker = await start({ auth: { anonymous: 'everywhere' } });
    expect((await broker.open({ peer: remote }).connect()).reasonCode).toBe(0);
  });
});

describe('Authenticators', () => {
  it('establish the identity of a client; an unknown name is refused', async () => {
    const seen: (string | undefined)[] = [];
    const authorizer: Authorizer = {
      mayPublish: ({ username }) => {
        seen.push(username);
        return 'allow';
      },
      maySubscribe: () => 'allow',
    };
    await using broker = await start({
      auth: { anonymous: 'loopback' },
      hooks: {
        authorizer,
        authenticators: [
          {
            authenticate: ({ username, password }) =>
              username === 'ann'
                ? password?.toString() === 'secret'
                  ? { kind: 'accepted', username }
                  : { kind: 'refused', reasonCode: ReasonCode.badUserNameOrPassword, why: 'wrong password' }
                : { kind: 'unknown' },
          },
        ],
      },
    });
    const ann = await broker.connect({ username: 'ann', password: 'secret' });
    ann.publish({ topicName: 't' });
    const nobody = await broker.connect();
    nobody.publish({ topicName: 't' });
    await broker.idle();
    expect(seen).toEqual(['ann', undefined]);
    for (const credentials of [
      { username: 'ann', password: 'wrong' },
      { username: 'ann' },
      { username: 'bob', password: 'secret' },
    ]) {
      const connack = await broker.open().connect({ clientId: 'x', ...credentials });
      expect(connack.reasonCode).toBe(ReasonCode.badUserNameOrPassword);
    }
  });

  it.each([4, 5] as const)('never return a success code when they refuse a client of version %i', async (version) => {
    const authenticate = () => ({ kind: 'refused', reasonCode: ReasonCode.success, why: 'no' }) as const;
    await using broker = await start({ hooks: { authenticators: [{ authenticate }] } });
    expect((await broker.open({ version }).connect()).reasonCode).not.toBe(0);
  });

  it('that throw refuse the client', async () => {
    await using broker = await start({
      hooks: {
        authenticators: [
          {
            authenticate: () => {
              throw new TypeError('the database is gone');
            },
          },
        ],
      },
    });
    await expect(broker.open().connect()).rejects.toThrow(/closed/);
  });
});

describe('The authorizer', () => {
  it('is called for every PUBLISH and filter, and order is preserved while it is pending', async () => {
    const authorizer: Authorizer = {
      mayPublish: async (_client, topicName) => {
        const turns = topicName.endsWith('1') ? 5 : 1; // the first takes longest
        for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
        return topicName.startsWith('no/') ? 'deny' : 'allow';
      },
      maySubscribe: async (_client, topicFilter) => (topicFilter.startsWith('no/') ? 'deny' : 'allow'),
    };
    await using broker = await start({ hooks: { authorizer } });
    const client = await broker.connect();
    const { reasonCodes } = await client.subscribe(['yes/#', 'no/#', '$share/g/no/x'], { qos: 1 });
    expect(reasonCodes).toEqual([1, ReasonCode.notAuthorized, ReasonCode.notAuthorized]);
    for (let i = 1; i <= 3; i++) {
      client.publish({ topicName: `yes/${i}`, qos: 1, packetId: i });
      client.publish({ topicName: `no/${i}`, qos: 1, packetId: 10 + i });
    }
    await broker.idle();
    const acks = client.pending.flatMap((packet) =>
      packet.type === 'puback' ? [[packet.packetId, packet.reasonCode]] : [],
    );
    expect(acks).toEqual([
      [1, 0],
      [11, ReasonCode.notAuthorized],
      [2, 0],
      [12, ReasonCode.notAuthorized],
      [3, 0],
      [13, ReasonCode.notAuthorized],
    ]);
    const topics = client.pending.flatMap((packet) => (packet.type === 'publish' ? [packet.topicName] : []));
    expect(topics).toEqual(['yes/1', 'yes/2', 'yes/3']);
  });

  it('leaves the message unacknowledged when it throws, rejects or times out [alone: acks are immediate]', async () => {
    const answers: Record<string, () => 'allow' | Promise<'allow'>> = {
      throws: () => {
        throw new TypeError('bug');
      },
      rejects: () => Promise.reject(new TypeError('gone')),
      late: () => new Promise(() => {}),
    };
    const authorizer: Authorizer = {
      mayPublish: (_client, topicName) => answers[topicName]?.() ?? 'allow',
      maySubscribe: () => 'allow',
    };
    await using broker = await start({ hooks: { authorizer }, limits: { permissionTimeoutMs: 1000 } });
    for (const topicName of ['throws', 'rejects', 'late']) {
      const client = await broker.connect();
      for (const each of ['fine', topicName, 'fine']) client.publish({ topicName: each, qos: 1 });
      await broker.advance('1s');
      await client.closed;
      expect(client.pending).toMatchObject([
        { type: 'puback', reasonCode: ReasonCode.noMatchingSubscribers },
        { type: 'disconnect', reasonCode: ReasonCode.serverBusy },
      ]);
    }
  });

  it('never lets a client publish to the broker’s reserved topics', async () => {
    await using broker = await start({
      hooks: { authorizer: { mayPublish: () => 'allow', maySubscribe: () => 'allow' } },
    });
    const client = await broker.connect();
    const { reasonCodes } = await client.subscribe(['$SYS/#', '$aws/#', '#']);
    expect(reasonCodes).toEqual([0, 0, 0]);
    client.publish({ topicName: '$SYS/broker/version', payload: 'forged', qos: 1 });
    expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  it('is called for a will at CONNECT', async () => {
    await using broker = await start();
    const client = broker.open();
    const will = {
      topicName: '$SYS/x',
      payload: Buffer.from('w'),
      qos: 0,
      retain: false,
      properties: undefined,
    } as const;
    expect((await client.connect({ will })).reasonCode).toBe(ReasonCode.notAuthorized);
  });
});
