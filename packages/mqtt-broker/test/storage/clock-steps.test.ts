// A step of the wall clock while the broker runs ages nothing, even after a restart. Downtime counts.

import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { BanStore } from '../../src/access/index.js';
import { expiryNow } from '../../src/protocol/outgoing-message.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const device = (clientId: string, more = {}) => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 120 },
  ...more,
});
const publishes = (client: TestClient) => client.take().filter((packet) => packet.type === 'publish');
const payloads = (client: TestClient) => publishes(client).map(({ payload }) => `${payload}`);

let broker: TestBroker;
afterEach(() => broker.close());

describe.each([
  ['ten days forward', 10 * DAY_MS],
  ['an hour back', -HOUR_MS],
  ['ten days back', -10 * DAY_MS],
])('after a step %s', (_, byMs) => {
  describe.each(['keeps running', 'restarts'])('a broker that %s', (how) => {
    const logged: unknown[] = [];

    async function start() {
      logged.length = 0;
      const logger = { ...nullLogger, warn: (fields: unknown, text = fields) => logged.push(text) };
      broker = await TestBroker.start({ logger, clock: new ManualClock({ wallTimeMs: Date.UTC(2027, 0, 1) }) });
      return await broker.connect({ clientId: 'publisher', keepAlive: 0 });
    }

    /** Lets 30 seconds pass. The restart uses a new clock, as a new process does. */
    async function step() {
      await broker.advance('20s');
      broker.clock.setWallTime(broker.clock.wallTime() + byMs);
      await broker.advance('10s');
      if (how === 'keeps running') return;
      const { storage, meta } = broker;
      const clock = new ManualClock({ wallTimeMs: broker.clock.wallTime() });
      await broker.broker.close();
      broker = await TestBroker.start({ storage, meta, clock });
    }

    it('logs the step, and expires queued and retained messages on time', async () => {
      const publisher = await start();
      const reader = await broker.connect(device('reader'));
      await reader.subscribe('news/#', { qos: 1, retainHandling: 2 });
      reader.link.cut();
      for (const seconds of [25, 60]) {
        const properties = { messageExpiryInterval: seconds };
        publisher.publish({ topicName: `news/${seconds}`, payload: `${seconds}`, qos: 1, retain: true, properties });
      }
      await step();
      expect(logged).toEqual([expect.stringContaining(`the system clock was set ${byMs > 0 ? 'forward' : 'back'}`)]);
      const [back, other] = [await broker.connect(device('reader')), await broker.connect()];
      await other.subscribe('news/#');
      await broker.idle();
      for (const client of [back, other])
        expect(publishes(client)).toMatchObject([{ topicName: 'news/60', properties: { messageExpiryInterval: 30 } }]);
      await broker.advance('31s');
      const late = await broker.connect();
      await late.subscribe('news/#');
      await broker.idle();
      expect(payloads(late)).toEqual([]);
    });

    it('publishes delayed messages and wills, and ends sessions and bans, on time', async () => {
      const publisher = await start();
      const properties = { messageExpiryInterval: 5 };
      publisher.publish({ topicName: '$delayed/60/later/delayed', payload: 'delayed', qos: 1, properties });
      const will = { topicName: 'later/will', payload: Buffer.from('will'), qos: 1, retain: false } as const;
      (await broker.connect(device('lost', { will: { ...will, properties: { willDelayInterval: 60 } } }))).link.cut();
      for (const id of ['kept', 'expired']) (await broker.connect(device(id))).link.cut();
      const untilMs = broker.clock.wallTime() + 60_000;
      await new BanStore(broker.meta, broker.clock).add({ kind: 'client', value: 'banned', untilMs, reason: 'spam' });
      await step();
      const reader = await broker.connect({ keepAlive: 0 });
      await reader.subscribe('later/#');
      reader.publish({ topicName: '$delayed/30/later/new', payload: 'new' });
      await broker.advance('28s');
      expect(payloads(reader)).toEqual([]);
      await expect(broker.connect({ clientId: 'banned' })).rejects.toThrow('0x8a');
      await broker.advance('4s');
      expect(payloads(reader).sort()).toEqual(['delayed', 'new', 'will']);
      await broker.connect({ clientId: 'banned' });
      expect((await broker.connect(device('kept'))).connack.sessionPresent).toBe(true);
      await broker.advance('60s');
      expect((await broker.connect(device('expired'))).connack.sessionPresent).toBe(false);
    });
  });
});

it('does not raise the expiry interval of a message from a clock that is ahead', async () => {
  broker = await TestBroker.start();
  const publishedAtMs = broker.clock.wallTime() + 10 * DAY_MS;
  expect(expiryNow(broker.clock, { publishedAtMs, expiresAtMs: publishedAtMs + 60_000 })).toBe(publishedAtMs);
});

it('counts a suspend as age', async () => {
  broker = await TestBroker.start();
  const client = await broker.connect();
  client.publish({ topicName: 'state', payload: 'old', retain: true, properties: { messageExpiryInterval: 60 } });
  await broker.idle();
  broker.clock.suspend('1h');
  await client.subscribe('state');
  await broker.idle();
  expect(payloads(client)).toEqual([]);
});

it.each(['before', 'after'])(
  'a new session inherits no QoS 2 handshake if the clock is set back %s a restart',
  async (when) => {
    const nowMs = Date.UTC(2027, 0, 1);
    broker = await TestBroker.start({ clock: new ManualClock({ wallTimeMs: nowMs + HOUR_MS }) });
    const ended = await broker.connect(device('c'));
    await ended.subscribe('a', { qos: 2 });
    ended.publish({ topicName: 'a', payload: 'old', qos: 2 });
    await broker.advance('1s');
    expect(payloads(ended)).toEqual(['old']);
    await broker.broker.admin.disconnectClient('c', 'session');
    if (when === 'before') broker.clock.setWallTime(nowMs);
    await broker.restart();
    broker.clock.setWallTime(nowMs);
    await (await broker.connect(device('c'))).subscribe('a', { qos: 2 });
    await broker.restart();
    const client = await broker.connect(device('c'));
    client.publish({ topicName: 'a', payload: 'new', qos: 2 });
    await broker.advance('1s');
    expect(payloads(client)).toEqual(['new']);
  },
);
