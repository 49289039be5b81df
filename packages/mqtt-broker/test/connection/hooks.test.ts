// The hooks of an embedding application, at packet level.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { BrokerHooks } from '../../src/connection/broker-hooks.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const start = (hooks: BrokerHooks, options: Partial<Parameters<typeof TestBroker.start>[0]> = {}) =>
  TestBroker.start({ meta: createMemoryMeta(), hooks, ...options });

const seenBy = (client: TestClient) =>
  client.pending.map((packet) => (packet.type === 'publish' ? `${packet.topicName} ${packet.payload}` : packet.type));

/** Records the broker's warnings. */
function logOf() {
  const seen: object[] = [];
  const say = (fields: object | string) => void seen.push(Object(fields));
  return { seen, logger: { ...nullLogger, warn: say, error: say } satisfies Logger };
}

const later = <T>(value: T) => new Promise<T>((resolve) => setImmediate(() => resolve(value)));

describe('onConnect', () => {
  it('sees the connecting client and may refuse it; onConnected and onDisconnected report later events', async () => {
    const told: string[] = [];
    await using broker = await start({
      onConnect: ({ clientId }, { cleanStart, userProperties }) => {
        told.push(`connect ${clientId} ${cleanStart} ${userProperties.join()}`);
        return clientId === 'no' ? 'deny' : undefined;
      },
      onConnected: ({ clientId }) => void told.push(`connected ${clientId}`),
      onDisconnected: ({ clientId }, end) => void told.push(`disconnected ${clientId} ${end}`),
    });
    const refused = broker.open();
    expect((await refused.connect({ clientId: 'no' })).reasonCode).toBe(0x87);
    const one = await broker.connect({ clientId: 'one', properties: { userProperties: [['a', 'b']] } });
    one.disconnect();
    await one.closed;
    const two = await broker.connect({ clientId: 'two' });
    two.link.cut();
    await broker.idle();
    expect(told).toEqual([
      'connect no true ',
      'connect one true a,b',
      'connected one',
      'disconnected one disconnect',
      'connect two true ',
      'connected two',
      'disconnected two lost',
    ]);
  });

  it('that fails refuses the client, and leaves a resumed session unchanged', async () => {
    let fails = false;
    await using broker = await start({
      onConnect: async () => {
        if (fails) throw new TypeError('no database');
      },
    });
    const stays = { clientId: 'c', cleanStart: false, properties: { sessionExpiryInterval: 600 } };
    const first = await broker.connect(stays);
    await first.subscribe('t', { qos: 1 });
    fails = true;
    expect((await broker.open().connect(stays)).reasonCode).toBe(0x87);
    fails = false;
    expect(first.isOpen).toBe(true); // its session is unchanged
    expect((await broker.connect(stays)).connack.sessionPresent).toBe(true);
  });
});

describe('A hook without a return value', () => {
  it('may throw or reject: the error is logged, and all clients stay connected', async () => {
    const failures = logOf();
    const fails = async () => {
      throw new TypeError('no database');
    };
    await using broker = await start({ onConnected: fails, onDisconnected: fails }, { logger: failures.logger });
    const one = await broker.connect({ clientId: 'one' });
    one.disconnect();
    await one.closed;
    await broker.idle();
    expect(failures.seen).toMatchObject([
      { hook: 'onConnected', clientId: 'one', error: 'no database' },
      { hook: 'onDisconnected', clientId: 'one', error: 'no database' },
    ]);
  });
});

describe('A listener of broker.subscribe()', () => {
  it.each([0, 1] as const)(
    'that fails at QoS %i disconnects no publisher, and other listeners still get the message',
    async (qos) => {
      const failures = logOf();
      await using broker = await start({}, { logger: failures.logger });
      const { broker: inside } = broker;
      const seen: string[] = [];
      inside.subscribe('t', () => {
        throw new TypeError('a slip');
      });
      inside.subscribe('t', async () => {
        throw new TypeError('a later slip');
      });
      inside.subscribe('t', ({ payload }) => void seen.push(`${payload}`));
      const stays = { clientId: 'durable', cleanStart: false, properties: { sessionExpiryInterval: 600 } };
      const durable = await broker.connect(stays);
      await durable.subscribe('t', { qos: 1 });
      const device = await broker.connect();
      for (const payload of ['1', '2']) device.publish({ topicName: 't', payload, qos });
      await broker.idle();
      expect([seen, seenBy(durable), device.isOpen]).toEqual([['1', '2'], ['t 1', 't 2'], true]);
      expect(failures.seen.map((fields) => Reflect.get(fields, 'error')).sort()).toEqual([
        ...['a later slip', 'a later slip'],
        ...['a slip', 'a slip'],
      ]);
    },
  );

  it('may publish, and every subscriber gets each message once', async () => {
    await using broker = await start({});
    const { broker: inside } = broker;
    const seen: string[] = [];
    const publish = (topicName: string) =>
      void inside.publish({ topicName, payload: Buffer.alloc(0), qos: 0, retain: false });
    inside.subscribe('question', () => publish('answer'));
    for (const filter of ['+', 'question', 'answer'])
      inside.subscribe(filter, ({ topicName }) => void seen.push(`${filter}: ${topicName}`));
    publish('question');
    await broker.idle();
    expect(seen.sort()).toEqual(['+: answer', '+: question', 'answer: answer', 'question: question']);
  });
});

describe('onPublish', () => {
  it.each(['at once', 'with a promise'])(
    'answers %s: passes, rejects and modifies messages in packet order',
    async (how) => {
      const onPublish: BrokerHooks['onPublish'] = ({ topicName, payload }) => {
        const answer =
          topicName === 'no'
            ? ('deny' as const)
            : topicName === 'change'
              ? { topicName: 'changed', payload: Buffer.from(`${payload}!`), properties: { contentType: 'text' } }
              : undefined;
        return how === 'at once' ? answer : later(answer);
      };
      await using broker = await start({ onPublish });
      const watcher = await broker.connect();
      await watcher.subscribe('#', { qos: 1 });
      const device = await broker.connect();
      for (const [n, topicName] of ['a', 'no', 'change', 'b'].entries())
        device.publish({ topicName, payload: `${n}`, qos: 1 });
      for (const reasonCode of [0, 0x87, 0, 0]) expect(await device.receive('puback')).toMatchObject({ reasonCode });
      expect(seenBy(watcher)).toEqual(['a 0', 'changed 2!', 'b 3']);
      expect(watcher.pending[1]).toMatchObject({ properties: { contentType: 'text' } });
    },
  );

  // [attack 18]
  it('cannot bypass permissions, which are checked for the changed topic (attack 18)', async () => {
    await using broker = await start(
      { onPublish: ({ payload }) => ({ topicName: payload.toString() }) },
      { auth: { acl: { rules: ['allow publish open/#'] } } },
    );
    const device = await broker.connect();
    for (const [topicName, reason] of [
      ['open/1', 0x10],
      ['secret', 0x87],
      ['$SYS/x', 0x87],
      ['open/+', 0x87],
      ['', 0x87],
    ] as const) {
      device.publish({ topicName: 'open/x', payload: topicName, qos: 1 });
      expect([topicName, (await device.receive('puback')).reasonCode]).toEqual([topicName, reason]);
    }
  });

  // [attack 38]
  it('that returns an invalid value rejects the message (attack 38)', async () => {
    const answers: Record<string, () => unknown> = {
      odd: () => 'yes',
      no: () => false,
      wrong: () => ({ payload: 17 }),
      meantNo: () => ({ allow: false }),
      error: () => new TypeError('no'),
      thenable: () => ({ then: (settle: (answer: unknown) => void) => settle('deny') }),
      otherQoS: () => ({ qos: 2 }),
      noProperties: () => ({ properties: 'text' }),
      noPairs: () => ({ properties: { userProperties: { from: 'me' } } }),
      noText: () => ({ properties: { contentType: 5 } }),
      wildcard: () => ({ properties: { responseTopic: 'a/#' } }),
      unknownProperty: () => ({ properties: { colour: 'red' } }),
    };
    await using broker = await start({ onPublish: ({ topicName }) => answers[topicName]?.() as undefined });
    const device = await broker.connect();
    for (const topicName of Object.keys(answers)) {
      device.publish({ topicName, qos: 1 });
      await broker.idle();
      expect([topicName, await device.receive('puback')]).toMatchObject([topicName, { reasonCode: 0x87 }]);
    }
    device.publish({ topicName: 'fine', qos: 1 });
    expect((await device.receive('puback')).reasonCode).toBe(0x10);
  });

  it.each([
    ['throws', 4],
    ['rejects', 4],
    ['is late', 5],
  ] as const)(
    'that %s leaves the message unacknowledged for an MQTT %i client, which resends it',
    async (how, version) => {
      let state: 'away' | 'back' = 'away';
      const answer = () => {
        if (how === 'throws') throw new TypeError('no');
        return how === 'rejects' ? Promise.reject(new TypeError('no')) : new Promise<never>(() => {});
      };
      await using broker = await start({ onPublish: () => (state === 'away' ? answer() : 'allow') });
      const device = await broker.connect({ version });
      device.publish({ topicName: 't', qos: 1 });
      await broker.advance('5s');
      expect([device.isOpen, device.pending.filter(({ type }) => type === 'puback')]).toEqual([false, []]);
      state = 'back';
      const again = await broker.connect({ version });
      again.publish({ topicName: 't', qos: 1 });
      await again.receive('puback');
    },
  );

  it('may return the whole modified message', async () => {
    await using broker = await start({
      onPublish: (message) => ({ ...message, properties: { ...message.properties, contentType: 'text' } }),
    });
    const client = await broker.connect();
    await client.subscribe('t');
    const properties = { correlationData: Buffer.from([1, 2]), userProperties: [['a', 'b']] } as const;
    client.publish({ topicName: 't', qos: 1, properties });
    expect(await client.receive('publish')).toMatchObject({ properties: { ...properties, contentType: 'text' } });
  });
});

describe('onSubscribe', () => {
  it.each(['at once', 'with a promise'])(
    'answers %s: rejects a filter, and sets the options of another',
    async (how) => {
      const onSubscribe: BrokerHooks['onSubscribe'] = ({ topicFilter }) => {
        const answer =
          topicFilter === 'no'
            ? ('deny' as const)
            : topicFilter === 'low'
              ? { qos: 0 as const, noLocal: true }
              : undefined;
        return how === 'at once' ? answer : later(answer);
      };
      await using broker = await start({ onSubscribe });
      const client = await broker.connect();
      expect((await client.subscribe(['a', 'no', 'low', '$SYS/#', '$x'], { qos: 1 })).reasonCodes).toEqual([
        1, 0x87, 0, 1, 1,
      ]);
      client.publish({ topicName: 'low', payload: 'mine' });
      await broker.idle();
      expect(client.pending).toHaveLength(0);
    },
  );
});

describe('onSubscribe that returns another filter', () => {
  it('subscribes the client to it if the access rules allow that', async () => {
    const onSubscribe: BrokerHooks['onSubscribe'] = ({ topicFilter }, { clientId }) => ({
      topicFilter: topicFilter.replace('my', clientId),
    });
    await using broker = await start(
      { onSubscribe },
      { auth: { acl: { rules: ['deny subscribe ann/secret', 'allow all #'] } } },
    );
    const client = await broker.connect({ clientId: 'ann' });
    expect((await client.subscribe(['my/inbox', 'my/secret'])).reasonCodes).toEqual([0, 0x87]);
    client.publish({ topicName: 'my/inbox' });
    client.publish({ topicName: 'ann/inbox' });
    await broker.idle();
    expect(seenBy(client)).toEqual(['ann/inbox ']);
  });
});

describe('onSubscribe that returns an invalid value', () => {
  it.each([
    { allow: false },
    { topicFilter: 'other/#/filter' },
    { topicFilter: 1 },
    { qos: 'low' },
    { retainHandling: 3 },
    { noLocal: 1 },
    { then: (settle: (answer: unknown) => void) => settle('deny') },
  ])('rejects the subscription: %j', async (answer) => {
    await using broker = await start({ onSubscribe: () => answer as never }); // possible in untyped JavaScript
    const client = await broker.connect();
    expect((await client.subscribe('a', { qos: 1 })).reasonCodes).toEqual([0x87]);
  });
});

describe('onDeliver', () => {
  it('modifies the message for one client, also when it is resent', async () => {
    const onDeliver: BrokerHooks['onDeliver'] = ({ topicName }, { clientId }) =>
      clientId === 'guest' ? { topicName: `shown/${topicName}`, payload: Buffer.from('***') } : 'send';
    await using broker = await start({ onDeliver });
    const stays = { clientId: 'guest', cleanStart: false, properties: { sessionExpiryInterval: 600 } };
    const guest = await broker.connect(stays);
    const owner = await broker.connect();
    for (const client of [guest, owner]) await client.subscribe('t', { qos: 1 });
    await broker.broker.publish({ topicName: 't', payload: 'secret', qos: 1 });
    await broker.idle();
    expect([seenBy(guest), seenBy(owner)]).toEqual([['shown/t ***'], ['t secret']]);
    guest.link.cut();
    const again = await (await broker.connect(stays)).receive('publish');
    expect([again.dup, again.topicName, String(again.payload)]).toEqual([true, 'shown/t', '***']);
  });

  it.each([1, 2] as const)('that throws at QoS %i leaves the message in a persistent session', async (qos) => {
    let isBroken = true;
    const onDeliver: BrokerHooks['onDeliver'] = ({ payload }) => {
      if (isBroken && `${payload}` === '2') throw new TypeError('a bug');
      return 'send';
    };
    await using broker = await start({ onDeliver });
    const stays = { clientId: 'c', cleanStart: false, version: 4 } as const;
    const first = await broker.connect(stays);
    await first.subscribe('t', { qos });
    for (const payload of ['2', '3']) await broker.broker.publish({ topicName: 't', payload, qos });
    await broker.idle();
    const second = await broker.connect(stays);
    await broker.idle();
    expect([first.isOpen, seenBy(first), second.isOpen, seenBy(second)]).toEqual([false, [], false, []]);
    isBroken = false;
    const third = await broker.connect(stays);
    await broker.idle();
    expect(seenBy(third)).toEqual(['t 2', 't 3']);
  });

  it('that returns no message suppresses the delivery', async () => {
    const answers = [{ payload: 17 }, { topicName: 'a/#' }, { allow: true }, { retain: 1 }];
    await using broker = await start({ onDeliver: () => answers.pop() as never }); // possible in untyped JavaScript
    const client = await broker.connect();
    await client.subscribe('t');
    for (let i = 0; i < 4; i++) client.publish({ topicName: 't' });
    await broker.idle();
    expect([answers.length, client.pending]).toEqual([0, []]);
  });

  it('that returns a promise suppresses the delivery, and the rejection of the promise is harmless', async () => {
    const onDeliver = (async () => {
      throw new TypeError('no');
    }) as never; // possible in untyped JavaScript
    await using broker = await start({ onDeliver });
    const client = await broker.connect();
    await client.subscribe('t');
    client.publish({ topicName: 't' });
    await broker.idle();
    expect([client.isOpen, client.pending]).toEqual([true, []]);
  });

  it('withholds a message from a client at every QoS: live, retained, from the log and from a stream', async () => {
    const onDeliver: BrokerHooks['onDeliver'] = ({ payload }, { clientId }) => {
      if (payload.toString() === 'throw') throw new TypeError('no');
      return clientId === 'watched' && payload.toString().startsWith('secret') ? 'drop' : undefined;
    };
    await using broker = await start({ onDeliver }, { engine: { streams: ['s stream/#'] } });
    const { broker: inside } = broker;
    const publish = (topicName: string, payload: string, qos: 0 | 1 | 2) =>
      inside.publish({ topicName, payload: Buffer.from(payload), qos, retain: topicName === 'kept' });
    await publish('kept', 'secret retained', 1);
    await publish('stream/1', 'secret stream', 0);
    await publish('stream/1', 'open stream', 0);
    const stays = { clientId: 'watched', cleanStart: false, properties: { sessionExpiryInterval: 600 } };
    const first = await broker.connect(stays);
    await first.subscribe(['kept', 't'], { qos: 2 });
    first.disconnect();
    await first.closed;
    await publish('t', 'secret waiting', 1);
    await publish('t', 'open waiting', 1);
    const watched = await broker.connect(stays);
    const waiting = await watched.receive('publish');
    expect(waiting.payload.toString()).toBe('open waiting');
    watched.puback(waiting.packetId);
    await watched.subscribe('$replay/earliest/stream/#', { qos: 1 });
    const others = await Promise.all(Array.from({ length: 9 }, () => broker.connect())); // wide
    for (const other of others) await other.subscribe('t');
    for (const qos of [0, 1, 2] as const) {
      await publish('t', `secret ${qos}`, qos);
      await publish('t', `open ${qos}`, qos);
    }
    await publish('t', 'throw', 0);
    await broker.idle();
    expect(seenBy(watched).sort()).toEqual(['stream/1 open stream', 't open 0', 't open 1', 't open 2']);
    expect(seenBy(others[0] as TestClient)).toHaveLength(6); // there are nine
    expect(broker.broker.stats.messagesDropped.hook).toBe(6 + 10);
  });
});

describe('An authorizer that throws', () => {
  const failing = () => {
    const state = { isBroken: false };
    const answer = () => {
      if (state.isBroken) throw new TypeError('no database');
      return 'allow' as const;
    };
    return { state, authorizer: { mayPublish: answer, maySubscribe: answer } };
  };

  it('leaves the message unacknowledged', async () => {
    const { state, authorizer } = failing();
    await using broker = await start({ authorizer });
    const device = await broker.connect({ version: 4 });
    state.isBroken = true;
    device.publish({ topicName: 't', qos: 1 });
    await broker.idle();
    expect([device.isOpen, device.pending]).toEqual([false, []]);
  });

  it.each(['returns', 'is connected'])('keeps the queue of a client that %s, and sends none of it', async (when) => {
    const { state, authorizer } = failing();
    await using broker = await start({ authorizer });
    const stays = { clientId: 'c', cleanStart: false, version: 4 } as const;
    const first = await broker.connect(stays);
    await first.subscribe('t', { qos: 1 });
    state.isBroken = true;
    if (when === 'returns') first.disconnect();
    else await broker.broker.recheckPermissions();
    await first.closed;
    await broker.broker.publish({ topicName: 't', payload: 'queued', qos: 1 });
    const second = broker.open({ version: 4 });
    await second.connect(stays).catch(() => undefined); // it may be closed before CONNACK
    await broker.idle();
    expect([second.isOpen, seenBy(second)]).toEqual([false, []]);
    state.isBroken = false;
    const third = await broker.connect(stays);
    await broker.idle();
    expect([third.connack.sessionPresent, third.isOpen, seenBy(third)]).toEqual([true, true, ['t queued']]);
  });

  it('does not drop a delayed message that it has allowed', async () => {
    const { state, authorizer } = failing();
    await using broker = await start({ authorizer });
    const client = await broker.connect({ keepAlive: 0 });
    await client.subscribe('t');
    client.publish({ topicName: '$delayed/5/t', payload: 'due', qos: 1 });
    await client.receive('puback');
    state.isBroken = true;
    await broker.advance(6000);
    expect(seenBy(client)).toEqual(['t due']);
  });
});
