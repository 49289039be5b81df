// HTTP services that answer more slowly than clients ask. They run on the broker's clock.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { MqttClient } from 'mqtt';
import { OFFLINE_CLIENT } from '../../src/access/authorizer.js';
import { HttpAuthenticator } from '../../src/access/http-authenticator.js';
import type { Authenticator } from '../../src/index.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';
import { mockHttp } from '../support/mock-http.js';

const url = 'http://127.0.0.1/may';
const DURABLE = { clientId: 'device', cleanStart: false, version: 4 } as const;
const numbered = (prefix: string, length: number): string[] => Array.from({ length }, (_, i) => `${prefix}/${i}`);

afterEach(() => void jest.restoreAllMocks());

/** Starts a broker whose service needs a second for a request, and denies the topic `no`. */
async function start(concurrencyMax = 1, options: TestBrokerOptions = {}) {
  const clock = new ManualClock();
  const service = { asked: [] as string[], hangs: false, failsOnce: new Set<string>() };
  mockHttp(async ({ body, signal }) => {
    const { clientId, topic = clientId } = JSON.parse(body);
    service.asked.push(topic);
    if (service.hangs) await new Promise((_, reject) => signal?.addEventListener('abort', reject));
    await pause(clock, 1000);
    if (service.failsOnce.delete(topic)) return { status: 503 };
    return { status: 200, body: { result: topic === 'no' ? 'deny' : 'allow' } };
  });
  const auth = { acl: { http: { url, concurrencyMax, cacheMs: 0 } } };
  const broker = await TestBroker.start({ clock, auth, ...options });
  const wait = async (seconds: number): Promise<void> => {
    await broker.idle();
    for (let i = 0; i < 2 * seconds; i++) await broker.advance(500);
  };
  const connectAll = (length: number) => Promise.all(Array.from({ length }, () => broker.connect({ keepAlive: 0 })));
  /** Queues SUBSCRIBE packets for this many seconds. */
  const occupy = async (seconds: number) => {
    const clients = await connectAll(seconds);
    for (const client of clients) client.subscribe('other').catch(() => {});
    await broker.idle();
    return clients;
  };
  return Object.assign(broker, { service, wait, connectAll, occupy });
}

describe('A busy HTTP authorizer', () => {
  it('answers only waiting publishers, at its full rate, and is reported while the overload lasts', async () => {
    await using broker = await start(2);
    const clients = [];
    for (let second = 0; second < 15; second++) {
      if (second === 8) expect(broker.running.accessProblems).toEqual([]);
      const arrived = await broker.connectAll(6);
      for (const client of arrived) client.publish({ topicName: 't', qos: 1 });
      clients.push(...arrived);
      await broker.wait(1);
    }
    expect(broker.running.accessProblems).toEqual([expect.stringContaining('mqtt.acl.http.url is busy')]);
    await broker.wait(11);
    const acknowledged = clients.filter(({ pending }) => pending[0]?.type === 'puback').length;
    expect(acknowledged).toBeGreaterThanOrEqual(2 * 19);
    expect(broker.service.asked).toHaveLength(acknowledged);
    expect(clients.filter(({ isOpen }) => isOpen)).toHaveLength(acknowledged);
    expect(broker.running.accessProblems).toEqual([]);
  });

  it.each([
    { concurrencyMax: 64, subscribes: 0 },
    { concurrencyMax: 8, subscribes: 0 },
    { concurrencyMax: 16, subscribes: 400 },
  ])(
    'completes each anonymous session that it begins to check for a user: $concurrencyMax at once, $subscribes SUBSCRIBE packets',
    async ({ concurrencyMax, subscribes }) => {
      const anyName: Authenticator = { authenticate: ({ username }) => ({ kind: 'accepted', username }) };
      await using broker = await start(concurrencyMax, {
        auth: { acl: { http: { url, concurrencyMax, cacheMs: 60_000 } } },
        hooks: { authenticators: [anyName] },
      });
      const filters = numbered('filter', 30);
      const devices = numbered('device', 20).map((clientId) => ({ ...DURABLE, clientId, keepAlive: 0 }));
      for (const device of devices) {
        const client = await broker.connect(device);
        const granted = Promise.all(filters.map((filter) => client.subscribe(filter)));
        await broker.wait(filters.length);
        await granted;
        client.link.cut();
      }
      broker.service.asked.length = 0;
      await broker.occupy(subscribes);
      const outcomes = Promise.allSettled(devices.map((device) => broker.connect({ ...device, username: 'user' })));
      await broker.wait(16);
      const resumed = (await outcomes).filter(({ status }) => status === 'fulfilled').length;
      expect(resumed).toBeGreaterThan(0);
      expect(broker.service.asked.filter((topic) => topic !== 'other')).toHaveLength(resumed * filters.length);
    },
  );

  it('is asked about the messages of closed clients, but not about their subscriptions', async () => {
    await using broker = await start();
    const received: string[] = [];
    await broker.broker.subscribe('last', ({ topicName }) => void received.push(topicName));
    await broker.occupy(1);
    for (const client of await broker.connectAll(12)) {
      const send = jest.spyOn(client, 'send').mockImplementation(() => {});
      client.subscribe('useless').catch(() => {});
      client.publish({ topicName: 'last' });
      client.link.send(Buffer.concat(send.mock.calls.flat()));
      client.link.end();
    }
    await broker.wait(14);
    expect(received).toHaveLength(12);
    expect(broker.service.asked).toEqual(['other', ...received]);
  });

  it('is asked about QoS 0 messages in order, although the server has not seen their clients close', async () => {
    await using broker = await start();
    const received: string[] = [];
    await broker.broker.subscribe('last/+', ({ topicName }) => void received.push(topicName));
    const topics = numbered('last', 12);
    for (const topicName of topics) (await broker.connect({ keepAlive: 60 })).publish({ topicName });
    await broker.wait(13);
    expect(received).toEqual(topics);
  });

  it('serves a connected publisher during a backlog of messages from closed clients', async () => {
    await using broker = await start();
    for (const client of await broker.connectAll(12)) {
      client.publish({ topicName: 'last', qos: 1 });
      client.link.end();
    }
    await broker.idle();
    const connected = await broker.connect();
    connected.publish({ topicName: 't', qos: 1 });
    await broker.wait(14);
    expect(connected.take()).toMatchObject([{ type: 'puback' }]);
    expect(broker.service.asked).toHaveLength(13);
  });

  it('lets a SUBSCRIBE wait, keeps its turn for a retry, and reports a denial or a failed hook', async () => {
    const maySubscribe = (_: unknown, filter: string) =>
      filter === 'hook' ? Promise.reject(new Error('broken')) : ('allow' as const);
    await using broker = await start(1, { hooks: { authorizer: { mayPublish: () => 'allow', maySubscribe } } });
    await broker.occupy(20);
    broker.service.failsOnce.add('yes');
    const suback = (await broker.connect({ keepAlive: 25 })).subscribe(['no', 'hook', 'yes']);
    await broker.occupy(20);
    await broker.wait(30);
    expect((await suback).reasonCodes).toEqual([0x87, 0x80, 0]);
  });

  it('checks 2,000 filters of one client, and serves others meanwhile', async () => {
    await using broker = await start(64);
    const [large, small] = [await broker.connect(), await broker.connect()];
    const suback = large.subscribe(numbered('tags', 2000));
    await broker.wait(1);
    small.publish({ topicName: 't', qos: 1 });
    await broker.wait(2);
    expect(small.take()).toMatchObject([{ type: 'puback' }]);
    void small.subscribe(['a', 'b']);
    await broker.wait(2);
    expect(broker.broker.stats.subscriptions).toBe(2);
    await broker.wait(30);
    expect((await suback).reasonCodes).toEqual(Array(2000).fill(0));
  });

  it('wastes no answer on a part of a SUBSCRIBE', async () => {
    await using broker = await start(4);
    for (const client of await broker.connectAll(60)) client.subscribe(numbered('f', 10)).catch(() => {});
    await broker.wait(100);
    expect(broker.service.asked.length).toBeGreaterThanOrEqual(4 * 60);
    expect(broker.broker.stats.subscriptions).toBe(broker.service.asked.length);
  });

  it.each([
    [0, 60],
    [300, 60],
    [10, 10],
  ])('closes a subscriber with a keep alive of %i s after %i s', async (keepAlive, seconds) => {
    await using broker = await start();
    await broker.occupy(seconds + 2);
    const client = await broker.connect({ keepAlive });
    client.subscribe('t').catch(() => {});
    await broker.wait(seconds - 1);
    expect(client.isOpen).toBe(true);
    await broker.wait(2);
    expect(client.isOpen).toBe(false);
  });

  it.each(['held', 'new'])('deletes nothing when a SUBSCRIBE to a %s filter has no turn', async (filter) => {
    await using broker = await start();
    const client = await broker.connect({ ...DURABLE, keepAlive: 10 });
    await Promise.all([client.subscribe('held', { qos: 1 }), broker.wait(1)]);
    await broker.occupy(12);
    const suback = client.subscribe(filter, { qos: 1 }).catch(() => undefined);
    await broker.wait(12);
    expect([client.isOpen, (await suback)?.reasonCodes]).toEqual(
      filter === 'held' ? [true, [0x80]] : [false, undefined],
    );
    await broker.broker.publish({ topicName: 'held', payload: 'kept', qos: 1 });
    const [again] = await Promise.all([broker.connect(DURABLE), broker.wait(2)]);
    expect(String((await again.receive('publish')).payload)).toBe('kept');
  });

  it('keeps a new session that holds a QoS 2 message', async () => {
    await using broker = await start();
    const client = await broker.connect({ ...DURABLE, keepAlive: 6 });
    client.publish({ topicName: 't', qos: 2 });
    await broker.occupy(9);
    client.subscribe('t').catch(() => {});
    await broker.wait(8);
    expect([client.isOpen, (await broker.connect(DURABLE)).connack.sessionPresent]).toEqual([false, true]);
  });

  it.each([
    [20, 1],
    [62, 2],
  ])('with a backlog of %i s subscribes MQTT.js with clean: false in connection %i', async (seconds, connections) => {
    await using broker = await start();
    await broker.occupy(seconds);
    const open = jest.fn(() => broker.openStream());
    const client = new MqttClient(open, { clientId: 'js', clean: false, reconnectPeriod: 3_600_000 });
    try {
      const received: string[] = [];
      client
        .on('message', (topic) => received.push(topic))
        .subscribe('a', { qos: 1 })
        .subscribe('b', { qos: 1 });
      await broker.wait(seconds);
      if (!client.connected) client.reconnect();
      await broker.wait(4);
      for (const topicName of ['a', 'b']) await broker.broker.publish({ topicName, payload: '', qos: 1 });
      await broker.wait(1);
      expect([received, open.mock.calls.length]).toEqual([['a', 'b'], connections]);
    } finally {
      client.end(true);
    }
  });

  it.each([
    ['a new persistent session', DURABLE, 0, ['puback']],
    ['a resumed session', DURABLE, 1, []],
    ['a clean session', { version: 4 } as const, 0, []],
  ])('extends a message’s wait only in a new persistent session: %s', async (_, fields, earlier, answers) => {
    await using broker = await start();
    if (earlier > 0) await broker.connect(fields);
    await broker.occupy(1);
    for (const other of await broker.connectAll(8)) other.publish({ topicName: 't', qos: 1 });
    const client = await broker.connect({ ...fields, keepAlive: 60 });
    client.publish({ topicName: 'online', qos: 1 });
    await broker.wait(10);
    expect([client.isOpen, client.take().map(({ type }) => type)]).toEqual([answers.length > 0, answers]);
  });

  it('is asked again about a filter after one timeout', async () => {
    await using broker = await start();
    broker.service.hangs = true;
    const suback = (await broker.connect()).subscribe('t');
    await broker.wait(1);
    broker.service.hangs = false;
    await broker.wait(3);
    expect((await suback).reasonCodes).toEqual([0]);
  });

  it('that stops answering rejects the queued subscriptions, and is reported as failing', async () => {
    await using broker = await start();
    await broker.occupy(30);
    const client = await broker.connect();
    const suback = client.subscribe('t');
    await broker.wait(12);
    broker.service.hangs = true;
    await broker.wait(7);
    expect([(await suback).reasonCodes, client.isOpen]).toEqual([[0x80], true]);
    expect(broker.running.accessProblems).toEqual([expect.stringContaining('is failing')]);
  });
});

describe('Logins', () => {
  it.each([
    ['has left', 0],
    ['has published and left', 1],
  ])('of a client that %s reach the next authenticator %i times', async (_, calls) => {
    const next = jest.fn(() => 'accepted' as const);
    const slow = (): Promise<'unknown'> => pause(broker.clock, 1000).then(() => 'unknown');
    await using broker = await TestBroker.start({ hooks: { authenticators: [slow, next] } });
    const client = broker.open();
    client.sendConnect();
    if (calls > 0) client.publish({ topicName: 't' });
    client.link.end();
    await broker.idle();
    await broker.advance(1000);
    expect(next).toHaveBeenCalledTimes(calls);
  });

  it('that a busy service turns away for ten seconds are a health problem', async () => {
    await using broker = await start();
    const logins = new HttpAuthenticator({ url }, broker.clock);
    const credentials = { ...OFFLINE_CLIENT, clientId: 'c', username: 'ann', password: undefined };
    for (let burst = 0; burst < 4; burst++) {
      expect(logins.problem).toBeUndefined();
      for (let i = 0; i < 257; i++) void logins.authenticate(credentials);
      await broker.wait(4);
    }
    expect(logins.problem).toContain('mqtt.auth.http.url is busy');
  });
});
