// No public call from a callback crashes the broker, and its publishes keep the order that they have outside one.

import { Duplex } from 'node:stream';
import { describe, expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import type { BrokerHooks, QoS } from '../../src/index.js';
import { encodePublish } from '../../src/protocol/publish-frame.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

const persistent = (clientId: string, receiveMaximum = 100) => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 3600, receiveMaximum },
});
const numbers = (length: number) => Array.from({ length }, (_, n) => `${n}`);

/** Returns the payloads that the client receives if it acknowledges each. */
async function drain(test: TestBroker, client: TestClient): Promise<string[]> {
  const payloads: string[] = [];
  for (await test.idle(); client.pending.length > 0; await test.idle())
    for (const packet of client.take()) {
      if (packet.type !== 'publish') continue;
      payloads.push(`${packet.payload}`);
      if (packet.qos === 1 && client.isOpen) client.puback(packet.packetId);
    }
  return payloads;
}

async function subscriber(test: TestBroker, filter: string, options: Parameters<TestBroker['connect']>[0] = {}) {
  const client = await test.connect(options);
  await client.subscribe(filter, { qos: 1 });
  return client;
}

/** The messages on `stored/#` need a record. */
async function start(options: TestBrokerOptions = {}) {
  const test = await TestBroker.start(options);
  (await subscriber(test, 'stored/#', persistent('archive'))).disconnect();
  await test.idle();
  return test;
}

describe('A listener', () => {
  it.each([0, 1] as const)('republishes at QoS %i in the order of its calls', async (qos) => {
    await using test = await start();
    let calls = 0;
    const republish = () => void test.broker.publish({ topicName: 'display', payload: `${calls++}`, qos });
    test.broker.subscribe('stored/#', republish);
    const display = await subscriber(test, 'display');
    const release = test.holdAppends();
    for (const _ of numbers(3)) void test.broker.publish({ topicName: 'stored/a', payload: 'reading', qos: 1 });
    republish(); // waits behind the batch whose dispatch causes the others
    await test.idle();
    release();
    expect(await drain(test, display)).toEqual(numbers(4));
  });

  it('closes a client, whose will follows the messages that were accepted', async () => {
    await using test = await start();
    const dashboard = await subscriber(test, 'stored/state');
    test.broker.subscribe('stored/reading', () => void test.broker.admin.disconnectClient('device'));
    const will = {
      topicName: 'stored/state',
      payload: Buffer.from('offline'),
      qos: 0,
      retain: true,
      properties: undefined,
    } as const;
    const device = await test.connect({ clientId: 'device', will });
    device.publish({ topicName: 'stored/reading', payload: 'bad', qos: 1 });
    device.publish({ topicName: 'stored/state', payload: 'online', qos: 1, retain: true });
    expect(await drain(test, dashboard)).toEqual(['online', 'offline']);
  });

  it.each([0, 1] as const)('sends a last message at QoS %i to the client that it closes', async (qos) => {
    await using test = await start();
    const device = await subscriber(test, 'notice', { clientId: 'device' });
    test.broker.subscribe('stored/#', () => {
      void test.broker.publish({ topicName: 'notice', payload: 'goodbye', qos });
      void test.broker.admin.disconnectClient('device');
    });
    device.publish({ topicName: 'stored/a', payload: 'bad', qos: 1 });
    expect(await drain(test, device)).toEqual(['goodbye']);
  });

  it('does not change the order in which other listeners get the messages', async () => {
    await using test = await start();
    const heard: string[] = [];
    test.broker.subscribe(
      't',
      ({ payload }) =>
        Number(payload) < 3 && test.broker.publish({ topicName: 't', payload: `${Number(payload) + 1}`, qos: 0 }),
    );
    test.broker.subscribe('t', ({ payload }) => heard.push(`${payload}`));
    void test.broker.publish({ topicName: 't', payload: '0', qos: 0 });
    expect(heard).toEqual(numbers(4));
  });

  it('finishes before the next listener gets the same message', async () => {
    await using test = await start();
    const heard: string[] = [];
    for (const name of ['a', 'b', 'c'])
      test.broker.subscribe('in', () => {
        for (const n of [1, 2]) void test.broker.publish({ topicName: 'out', payload: `${name}${n}`, qos: 0 });
      });
    test.broker.subscribe('out', ({ payload }) => heard.push(`${payload}`));
    void test.broker.publish({ topicName: 'in', payload: '', qos: 0 });
    expect(heard).toEqual(['a1', 'a2', 'b1', 'b2', 'c1', 'c2']);
  });

  it('sends a last message to the client that it closes, although a delivery hook has published', async () => {
    const onDeliver = ({ topicName }: { topicName: string }) =>
      void (topicName === 't' && test.broker.publish({ topicName: 'notice', payload: 'audit', qos: 0 }));
    await using test = await start({ hooks: { onDeliver } });
    const device = await subscriber(test, '+', { clientId: 'device' });
    test.broker.subscribe('t', () => {
      void test.broker.publish({ topicName: 'notice', payload: 'goodbye', qos: 0 });
      test.broker.aedes.clients['device']?.close();
    });
    device.publish({ topicName: 't', payload: 'cause' });
    expect(await drain(test, device)).toEqual(['cause', 'audit', 'goodbye']);
  });

  it('sends last messages to several clients, although a delivery hook publishes for each', async () => {
    const onDeliver = ({ topicName }: { topicName: string }) =>
      void (topicName !== 'audit' && test.broker.publish({ topicName: 'audit', payload: topicName, qos: 0 }));
    await using test = await start({ hooks: { onDeliver } });
    const ids = numbers(4);
    const devices = await Promise.all(ids.map((id) => subscriber(test, `notice/${id}`, { clientId: id })));
    test.broker.subscribe('kick', () => {
      for (const id of ids) void test.broker.publish({ topicName: `notice/${id}`, payload: id, qos: 0 });
      for (const id of ids) test.broker.aedes.clients[id]?.close();
    });
    await test.broker.publish({ topicName: 'kick', payload: '', qos: 0 });
    for (const [i, device] of devices.entries()) expect(await drain(test, device)).toEqual([ids[i]]);
  });

  it('sends a last message to the client that it closes, while a long series of publishes gives way', async () => {
    await using test = await start();
    const device = await test.connect({ clientId: 'device' });
    test.broker.subscribe('logout', () => {
      test.broker.aedes.clients['device']?.publish({ topic: 'notice', payload: 'goodbye' });
      test.broker.aedes.clients['device']?.close();
    });
    device.publish({ topicName: 'logout', payload: '' });
    for (const payload of numbers(5000)) await test.broker.publish({ topicName: 'rows', payload, qos: 0 });
    expect(await drain(test, device)).toEqual(['goodbye']);
  });

  it('that publishes twice between its awaits lets the clients in', async () => {
    await using test = await start();
    let hadTurn = false;
    setImmediate(() => {
      hadTurn = true;
    });
    for (let row = 0; row < 5000; row++) {
      void test.broker.publish({ topicName: 'rows', payload: `first ${row}`, qos: 0 });
      await test.broker.publish({ topicName: 'rows', payload: `second ${row}`, qos: 0 });
    }
    expect(hadTurn).toBe(true);
  });

  it('that awaits before it publishes neither starves the clients nor blocks close()', async () => {
    const test = await start();
    let sent = 0;
    test.broker.subscribe('loop', async () => {
      await Promise.resolve();
      if (++sent < 1_000_000) await test.broker.publish({ topicName: 'loop', payload: `${sent}`, qos: 0 });
    });
    void test.broker.publish({ topicName: 'loop', payload: '0', qos: 0 });
    await test.connect();
    await test.close();
    await test.idle();
    const atClose = sent;
    await test.idle();
    expect([sent, sent < 1_000_000]).toEqual([atClose, true]);
  });

  it('publishes 100,000 messages in one call, and loses none', async () => {
    await using test = await start();
    const heard: string[] = [];
    const published: Promise<void>[] = [];
    test.broker.subscribe('out', ({ payload }) => heard.push(`${payload}`));
    test.broker.subscribe('stored/#', () => {
      for (const payload of numbers(100_000))
        published.push(test.broker.publish({ topicName: 'out', payload, qos: 1 }));
    });
    await Promise.all([1, 2].map(() => test.broker.publish({ topicName: 'stored/a', payload: 'go', qos: 1 })));
    await Promise.all(published);
    expect(heard.join()).toBe([...numbers(100_000), ...numbers(100_000)].join());
  });

  it.each([
    { topicName: 'loop', qos: 0, loops: 1 },
    { topicName: 'loop', qos: 1, loops: 2 },
    { topicName: 'stored/loop', qos: 1, loops: 2 },
  ] as const)(
    'with $loops loops on $topicName at QoS $qos neither starves the clients nor blocks close()',
    async ({ topicName, qos, loops }) => {
      const test = await start();
      let sent = 0;
      const heard: number[] = [];
      const publish = () => void test.broker.publish({ topicName, payload: `${sent++}`, qos });
      test.broker.subscribe(topicName, ({ payload }) => {
        heard.push(Number(payload));
        publish();
      });
      void test.broker.publish({ topicName: 'stored/a', payload: 'the loops begin behind this record', qos: 1 });
      for (const _ of numbers(loops)) publish();
      const client = await test.connect();
      while (heard.length < 1000) {
        client.ping();
        await client.receive('pingresp');
      }
      await test.close();
      const atClose = sent;
      await test.idle();
      expect(sent).toBe(atClose);
      expect(heard).toEqual(numbers(heard.length).map(Number));
    },
  );

  it('publishes to a second broker, whose listener publishes back', async () => {
    await using one = await start();
    await using other = await start();
    const heard: string[] = [];
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const)
      from.broker.subscribe(
        't',
        ({ payload }) =>
          heard.push(`${payload}`) < 2000 && to.broker.publish({ topicName: 't', payload: `${heard.length}`, qos: 0 }),
      );
    void one.broker.publish({ topicName: 't', payload: '0', qos: 0 });
    for (const _ of numbers(3)) await one.idle();
    expect(heard).toEqual(numbers(2000));
  });
});

it('A loop through the aedes event publish lets the clients in, and ends with the broker', async () => {
  const test = await start();
  const { aedes } = test.broker;
  let events = 0;
  const publish = () => aedes.publish({ topic: 'loop', payload: `${events++}` });
  aedes.on('publish', publish);
  publish();
  await test.connect();
  await test.close();
  await test.idle();
  const atClose = events;
  await test.idle();
  expect(events).toBe(atClose);
});

describe('A delivery hook', () => {
  async function startWithHook(act: (test: TestBroker, topicName: string, clientId: string) => unknown) {
    const hooks: BrokerHooks = { onDeliver: ({ topicName }, { clientId }) => void act(test, topicName, clientId) };
    const test = await start({ hooks });
    return test;
  }

  it('publishes to the client whose last place in the window it is about to take', async () => {
    const payload = Buffer.alloc(1);
    await using test = await startWithHook(({ broker }, topicName) => {
      if (topicName !== 'audit')
        void broker.publish({
          topicName: 'audit',
          payload: payload.fill(payload[0] === 0 ? 'a' : (payload[0] ?? 0) + 1),
          qos: 1,
        });
    });
    const dashboard = await subscriber(test, '#', { properties: { receiveMaximum: 1 } });
    const publisher = await test.connect();
    for (const payload of numbers(3)) publisher.publish({ topicName: 'orders', payload, qos: 1 });
    const received = await drain(test, dashboard);
    expect([received.filter((one) => one < 'a'), received.filter((one) => one >= 'a')]).toEqual([
      numbers(3),
      ['a', 'b', 'c'],
    ]);
  });

  it.each([
    ['disconnects', ({ broker }: TestBroker) => broker.admin.disconnectClient('device')],
    ['closes', ({ broker }: TestBroker) => broker.aedes.clients['device']?.close()],
    [
      'redirects',
      ({ broker }: TestBroker) =>
        broker.redirectClients(({ clientId }) =>
          clientId === 'device' ? { kind: 'now', serverReference: 'b' } : undefined,
        ),
    ],
  ])('%s its persistent client, which gets every message later', async (_, close) => {
    let isExpired = true;
    await using test = await startWithHook(
      (test, _topic, clientId) => isExpired && clientId === 'device' && close(test),
    );
    const device = await subscriber(test, 'orders', persistent('device'));
    const other = await subscriber(test, 'orders', persistent('other'));
    for (const payload of numbers(5)) void test.broker.publish({ topicName: 'orders', payload, qos: 1 });
    expect([await drain(test, other), await drain(test, device), device.isOpen]).toEqual([numbers(5), [], false]);
    isExpired = false;
    expect(await drain(test, await test.connect(persistent('device')))).toEqual(numbers(5));
  });

  it('closes a publisher, of which no further packet is accepted, and whose will comes last', async () => {
    await using test = await startWithHook(({ broker }) => broker.admin.disconnectClient('publisher'));
    const reader = await subscriber(test, 't');
    const will = {
      topicName: 't',
      payload: Buffer.from('will'),
      qos: 0,
      retain: false,
      properties: undefined,
    } as const;
    const publisher = await test.connect({ clientId: 'publisher', will });
    for (const payload of numbers(3)) publisher.publish({ topicName: 't', payload });
    expect(await drain(test, reader)).toEqual(['0', 'will']);
  });

  it.each([0, 1] as const)('sends a notice at QoS %i, and closes the client before its next message', async (qos) => {
    await using test = await start();
    const { aedes } = test.broker;
    aedes.authorizeForward = (client, packet) => {
      if (packet.topic !== 'orders') return packet;
      client.publish({ topic: 'notice', payload: 'expired', qos }, () => client.close());
      return null;
    };
    const device = await subscriber(test, 'orders', persistent('device'));
    for (const payload of numbers(5)) void test.broker.publish({ topicName: 'orders', payload, qos: 1 });
    expect(await drain(test, device)).toEqual(['expired']);
    aedes.authorizeForward = (_, packet) => packet;
    const later = await drain(test, await test.connect(persistent('device')));
    expect(later.filter((one) => one !== 'expired')).toEqual(['1', '2', '3', '4']);
  });

  it('closes the broker, which accepts no further packet', async () => {
    await using test = await startWithHook(({ broker }) => broker.close());
    const heard: string[] = [];
    test.broker.subscribe('later', ({ payload }) => heard.push(`${payload}`));
    const device = await subscriber(test, 'stop');
    for (const topicName of ['stop', 'later', 'later']) device.publish({ topicName, payload: topicName });
    await drain(test, device);
    expect(heard).toEqual([]);
  });

  it('publishes through a stream in this process', async () => {
    const stream = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
    const publish = Buffer.from([0x32, 10, 0, 5, ...Buffer.from('audit'), 0, 1, ...Buffer.from('a')]);
    await using test = await startWithHook((_, topicName) => topicName === 'orders' && stream.push(publish));
    test.broker.acceptStream(stream, { scope: 'loopback' });
    stream.push(Buffer.from([0x10, 13, 0, 4, ...Buffer.from('MQTT'), 4, 2, 0, 0, 0, 1, ...Buffer.from('s')]));
    const dashboard = await subscriber(test, '+', { properties: { receiveMaximum: 1 } });
    await test.broker.publish({ topicName: 'orders', payload: 'order', qos: 1 });
    expect(await drain(test, dashboard)).toEqual(['order', 'a']);
  });

  it('gets the error of an invalid argument, and can close the broker', async () => {
    let refused: Promise<void> | undefined;
    let closed: Promise<void> | undefined;
    await using test = await startWithHook(({ broker }) => {
      refused = broker.publish({ topicName: '#', payload: '', qos: 0 });
      closed = broker.close();
    });
    const device = await subscriber(test, 'orders', persistent('device'));
    await test.broker.publish({ topicName: 'orders', payload: 'last', qos: 1 });
    await expect(refused).rejects.toMatchObject({ code: 'TOPIC_NAME_INVALID' });
    await drain(test, device);
    expect(device.isOpen).toBe(false);
    await expect(closed).resolves.toBeUndefined();
  });
});

it('close() resolves if a disconnect hook calls it too', async () => {
  let inner: Promise<void> | undefined;
  const onDisconnected: BrokerHooks['onDisconnected'] = ({ clientId }) => {
    if (clientId === 'device') inner = test.broker.close();
  };
  const test = await start({ hooks: { onDisconnected } });
  await test.connect({ clientId: 'device' });
  const outer = test.broker.close();
  await test.close();
  for (const closed of [inner, outer]) await expect(closed).resolves.toBeUndefined();
});

describe('client.publish() of the aedes API', () => {
  /** Returns the outcome of each call, by its payload, in the order of the callbacks. */
  function sendAll(test: TestBroker, payloads: readonly string[], qos: QoS = 1): string[] {
    const outcomes: string[] = [];
    for (const payload of payloads)
      test.broker.aedes.clients['device']?.publish({ topic: 'direct', payload, qos }, (error) =>
        outcomes.push(error?.message ?? payload),
      );
    return outcomes;
  }

  it.each([
    ['window', persistent('device', 2), 2],
    ['queue', { clientId: 'device', properties: { receiveMaximum: 2 } }, 5],
  ])('waits for room in the %s', async (_, login, places) => {
    await using test = await start({ engine: { queuedMessagesMax: 3 } });
    const device = await test.connect(login);
    const outcomes = sendAll(test, numbers(10));
    await test.idle();
    expect(outcomes).toEqual(numbers(places));
    expect([await drain(test, device), outcomes]).toEqual([numbers(10), numbers(10)]);
  });

  it('waits behind the resends of a resumed session, also if it is called before CONNACK', async () => {
    await using test = await start();
    await test.connect(persistent('device'));
    sendAll(test, ['0']);
    test.broker.aedes.on('client', () => sendAll(test, ['1', '2']));
    test.broker.aedes.on('clientReady', () => sendAll(test, ['3']));
    expect(await drain(test, await test.connect(persistent('device', 1)))).toEqual(numbers(4));
  });

  it('fails beyond 1,000 waiting calls, and when the connection ends', async () => {
    await using test = await start();
    const device = await test.connect(persistent('device', 1));
    const outcomes = sendAll(test, numbers(1002));
    await test.idle();
    expect(outcomes).toEqual(['0', expect.stringContaining('more than 1000 calls')]);
    device.link.cut();
    await test.idle();
    expect(outcomes.slice(2)).toEqual(Array(1000).fill('connection closed'));
  });

  it('shares 64 MiB among the clients, of which a stalled one takes at most half', async () => {
    await using test = await start();
    const outcomes: string[] = [];
    const send = (clientId: string, count: number) => {
      for (let i = 0; i < count; i++)
        test.broker.aedes.clients[clientId]?.publish(
          { topic: 'direct', payload: Buffer.alloc(i === 0 ? 1 : 5 * 2 ** 20, i), qos: 1 },
          (error) => outcomes.push(`${clientId} ${error?.message ?? 'sent'}`),
        );
    };
    const [first] = [await test.connect(persistent('first', 1)), await test.connect(persistent('second', 1))];
    const refused = (clientId: string, count: number) =>
      Array(count).fill(expect.stringMatching(new RegExp(`^${clientId} .*64 MiB`)));
    send('first', 14); // 30 MiB wait
    send('second', 5); // 15 MiB wait
    await test.idle();
    expect(outcomes.splice(0)).toEqual(['first sent', 'second sent', ...refused('first', 7), ...refused('second', 1)]);
    first.link.cut();
    await test.idle();
    send('second', 4);
    await test.idle();
    expect(outcomes).toEqual(Array(6).fill('first connection closed'));
  });

  it('applies that share to the calls that were made before CONNACK', async () => {
    await using test = await start();
    const outcomes: string[] = [];
    test.broker.aedes.on('client', (client) => {
      for (let i = 0; i < 10; i++)
        client.publish({ topic: 'direct', payload: Buffer.alloc(i === 0 ? 1 : 5 * 2 ** 20, i), qos: 1 }, (error) =>
          outcomes.push(`${i} ${error?.message ?? 'sent'}`),
        );
    });
    await test.connect(persistent('device', 1));
    await test.idle();
    expect(outcomes).toEqual(['0 sent', ...[7, 8, 9].map((i) => expect.stringMatching(`^${i} .*64 MiB`))]);
  });

  it('fails for a message that its client would not accept', async () => {
    await using test = await start();
    await test.connect({ clientId: 'device', properties: { maximumPacketSize: 100 } });
    const outcomes = sendAll(test, ['x'.repeat(100)]);
    await test.idle();
    expect(outcomes).toEqual([expect.stringContaining('Maximum Packet Size')]);
  });

  it.each(['authorizePublish', 'authorizeSubscribe', 'published'] as const)(
    'fails without room if %s awaits it, and at once the next time',
    async (handler) => {
      await using test = await start();
      const { aedes } = test.broker;
      const device = await test.connect(persistent('device', 1));
      sendAll(test, ['takes the window']);
      const failures: (string | undefined)[] = [];
      const reply = (done: () => void) =>
        aedes.clients['device']?.publish({ topic: 'direct', payload: 'reply', qos: 1 }, (error) => {
          failures.push(error?.message);
          done();
        });
      if (handler === 'authorizePublish') aedes.authorizePublish = (_client, _packet, done) => reply(() => done(null));
      else if (handler === 'published') aedes.published = (_packet, _client, done) => reply(() => done(null));
      else aedes.authorizeSubscribe = (_client, asked, done) => reply(() => done(null, asked));
      await device.receive('publish');
      for (const topicName of ['a', 'b', 'c'])
        if (handler === 'authorizeSubscribe') void device.subscribe(topicName);
        else device.publish({ topicName, qos: 1 });
      await test.idle();
      expect(failures).toEqual([]);
      await test.advance(2000);
      expect(failures).toEqual(numbers(3).map(() => expect.stringContaining('has no room')));
      expect(device.isOpen).toBe(true);
    },
  );

  it.each([
    ['no callback', 500, undefined, numbers(20)],
    ['no callback', 3000, undefined, numbers(20)],
    ['a callback', 500, () => {}, numbers(20)],
    ['a callback', 3000, () => {}, numbers(20).filter((n) => n !== '9')],
  ])(
    'with %s waits for room during a series of authorizations, of which one takes %i ms',
    async (_, slowMs, callback, replies) => {
      await using test = await start();
      const { aedes } = test.broker;
      const device = await test.connect(persistent('device', 2));
      aedes.authorizePublish = (_client, { payload }, done) =>
        void test.clock.setTimer(`${payload}` === '10' ? slowMs : 500, () => done(null));
      aedes.on('publish', ({ payload }, client) => client?.publish({ topic: 'reply', payload, qos: 1 }, callback));
      const fields = {
        topicName: 'request',
        qos: 0,
        packetId: 0,
        retain: false,
        dup: false,
        properties: undefined,
      } as const;
      device.send(
        Buffer.concat(numbers(20).map((text) => encodePublish({ ...fields, payload: Buffer.from(text) }, 5))),
      );
      for (let n = 0; n <= 26; n++) await test.advance(500);
      expect(await drain(test, device)).toEqual(replies);
    },
  );

  it('logs a failure if it has no callback', async () => {
    const warnings: unknown[] = [];
    const logger = { ...nullLogger, warn: (...values: unknown[]) => void warnings.push(values.at(-1)) };
    await using test = await start({ logger: { ...logger, child: () => logger } });
    await test.connect({ clientId: 'device', properties: { maximumPacketSize: 100 } });
    test.broker.aedes.clients['device']?.publish({ topic: 'direct', payload: 'x'.repeat(100), qos: 1 });
    await test.idle();
    expect(warnings).toContainEqual(expect.stringMatching(/^a call without a callback failed: .*Maximum Packet Size/));
  });

  it('can be called from its own callback any number of times', async () => {
    await using test = await start();
    const device = await test.connect({ clientId: 'device' });
    const client = test.broker.aedes.clients['device'];
    await new Promise<void>((resolve) => {
      const send = (n: number): void =>
        n === 10_000 ? resolve() : client?.publish({ topic: 't', payload: `${n}` }, () => send(n + 1));
      send(0);
    });
    expect(await drain(test, device)).toEqual(numbers(10_000));
  });
});

it('Any number of subscribe() and unsubscribe() calls for one client succeeds', async () => {
  await using test = await start();
  const device = await test.connect(persistent('device'));
  const client = test.broker.aedes.clients['device'];
  const topics = numbers(500);
  const all = (call: (topic: string, done: (error?: Error) => void) => void) =>
    Promise.all(topics.map((topic) => new Promise((resolve) => call(topic, resolve)))).then((errors) =>
      errors.filter(Boolean),
    );
  const publishAll = () =>
    Promise.all(topics.map((topicName) => test.broker.publish({ topicName, payload: topicName, qos: 0 })));
  expect(await all((topic, done) => client?.subscribe({ topic, qos: 1 }, done))).toEqual([]);
  await publishAll();
  expect(await drain(test, device)).toEqual(topics);
  expect(await all((topic, done) => client?.unsubscribe(topic, done))).toEqual([]);
  await publishAll();
  expect(await drain(test, device)).toEqual([]);
  device.ping();
  await device.receive('pingresp');
});
