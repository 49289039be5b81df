// A machine boots with a wrong clock, which is corrected while the broker runs or while it is stopped.
// [alone: the brokers of a test share one clock]

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { ClockSteps } from '@robustmq/stdx/clock-steps';
import { BanStore } from '../../src/access/index.js';
import { StoredMessage } from '../../src/storage/log/stored-message.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const START = Date.UTC(2027, 5, 1);

const payloads = (client: TestClient) =>
  client.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));
const device = (clientId: string, seconds = 3600, more = {}) => ({
  clientId,
  cleanStart: false,
  keepAlive: 0,
  properties: { sessionExpiryInterval: seconds },
  ...more,
});
const will = (topicName: string, properties = {}) => ({
  will: { topicName, payload: Buffer.from('offline'), qos: 1, retain: true, properties },
});

let broker: TestBroker;
beforeEach(async () => {
  const clock = new ManualClock({ wallTimeMs: START });
  broker = await TestBroker.start({ clock, engine: { retainedAgeSecondsMax: (30 * DAY) / 1000 } });
});
afterEach(() => broker.close());

const setClock = (errorMs: number) => broker.clock.setWallTime(START + broker.clock.now() + errorMs);

/** The new process knows of the clock only what the old one has stored. */
async function boot(errorMs: number, how: 'crash' | 'stop' = 'stop') {
  const { clock } = broker;
  await broker.idle();
  if (how === 'stop') await broker.close();
  const sources = { now: () => clock.now(), wallTime: () => clock.wallTime(), suspendedMs: () => 0 };
  Object.assign(clock, { steps: new ClockSteps(sources) });
  setClock(errorMs);
  Object.assign(clock, { steps: new ClockSteps(sources) });
  await broker.kill();
}

async function retained(filter: string) {
  const reader = await broker.connect();
  await reader.subscribe(filter);
  await broker.idle();
  return payloads(reader);
}

async function publish(topicName: string, payload: string, more = {}) {
  (await broker.connect()).publish({ topicName, payload, qos: 1, ...more });
  await broker.idle();
}

async function leaveSession(clientId: string, seconds?: number) {
  const client = await broker.connect(device(clientId, seconds));
  await client.subscribe(clientId, { qos: 1 });
  client.link.cut();
  await publish(clientId, `for ${clientId}`);
  await broker.advance('2s');
}

const ban = (forMs: number) =>
  new BanStore(broker.meta, broker.clock).add({
    kind: 'client',
    value: 'banned',
    untilMs: broker.clock.wallTime() + forMs,
    reason: 'spam',
  });
const isBanned = () =>
  broker.connect({ clientId: 'banned' }).then(
    () => false,
    () => true,
  );

describe.each([5_000, 10 * MINUTE, 30 * MINUTE, 200 * DAY])(
  'after a crash and a boot that is %i ms behind',
  (behindMs) => {
    it('a will and a delayed message replace the retained value', async () => {
      await broker.advance('55m'); // the last stored reading is 24 minutes old
      const client = await broker.connect(device('device', 3600, will('status')));
      client.publish({ topicName: 'status', payload: 'online', qos: 1, retain: true });
      await publish('lamp', 'on', { retain: true });
      await boot(-behindMs, 'crash');
      await publish('$delayed/2/lamp', 'off', { retain: true });
      await broker.advance('3s');
      expect([await retained('status'), await retained('lamp')]).toEqual([['offline'], ['off']]);
    });
  },
);

describe.each([
  ['a boot ahead, corrected while it runs', async () => [await boot(8 * HOUR), setClock(0)]],
  [
    'two boots ahead, corrected while it is stopped',
    async () => [await boot(8 * HOUR), await boot(8 * HOUR), await boot(0)],
  ],
  [
    'a step back, its correction and a boot behind',
    async () => [setClock(-20 * DAY), setClock(0), await boot(-30 * MINUTE)],
  ],
  [
    'a step ahead, its correction and a boot in 1970',
    async () => [setClock(2 * DAY), setClock(0), await boot(-START), setClock(0)],
  ],
  [
    'two boots months behind, corrected while it is stopped',
    async () => [await boot(-200 * DAY), await boot(-200 * DAY), await boot(0)],
  ],
])('after %s', (_, history) => {
  it('sessions, bans, delays and retained messages end on time', async () => {
    for (const id of ['kept', 'ended']) await leaveSession(id, 12 * 3600);
    await publish('state', 'on', { retain: true, properties: { messageExpiryInterval: 12 * 3600 } });
    await publish(`$delayed/${12 * 3600}/later`, 'due', { retain: true });
    await ban(12 * HOUR);
    await history();
    await broker.advance(12 * HOUR - MINUTE);
    const kept = await broker.connect(device('kept'));
    await broker.idle();
    expect([payloads(kept), await retained('+'), await isBanned()]).toEqual([['for kept'], ['on'], true]);
    await broker.advance('2m');
    const ended = await broker.connect(device('ended'));
    expect([ended.connack.sessionPresent, await retained('later'), await isBanned()]).toEqual([false, ['due'], false]);
    await broker.advance('30m'); // a timestamp that the clock shows twice gets the lower age
    expect(await retained('state')).toEqual([]);
  });
});

it.each([
  ['years ahead', 3285 * DAY],
  ['months behind', -200 * DAY],
])('the data of a clock that was %s lasts for its interval after the correction', async (_, errorMs) => {
  await boot(errorMs);
  for (const id of ['kept', 'ended']) await leaveSession(id);
  await publish('state', 'on', { retain: true, properties: { messageExpiryInterval: 3600 } });
  await publish('$delayed/3600/later', 'due', { retain: true });
  await ban(HOUR);
  await boot(0);
  await publish('new', 'now', { retain: true });
  const stored = await broker.storage.readByKey('mqtt/default/retained', { key: 'new' });
  expect(new StoredMessage(stored?.payload as Buffer).publishedAtMs).toBe(START + broker.clock.now());
  await broker.advance('59m');
  const kept = await broker.connect(device('kept'));
  await broker.idle();
  expect([payloads(kept), (await retained('+')).sort(), await isBanned()]).toEqual([['for kept'], ['now', 'on'], true]);
  await broker.advance('2m');
  const ended = await broker.connect(device('ended'));
  expect([ended.connack.sessionPresent, (await retained('+')).sort(), await isBanned()]).toEqual([
    false,
    ['due', 'now'],
    false,
  ]);
});

describe('after a boot that is a year ahead', () => {
  it('a session gets ten minutes, and its will and an expired message get none', async () => {
    for (const id of ['kept', 'ended']) await leaveSession(id);
    await publish('kept', 'command', { properties: { messageExpiryInterval: 600 } });
    (await broker.connect(device('lost', 3600, will('status', { willDelayInterval: 3600 })))).link.cut();
    await broker.advance('2s');
    await boot(365 * DAY);
    await leaveSession('new', 60);
    expect(await retained('status')).toEqual(['offline']);
    await broker.advance('9m');
    await boot(365 * DAY);
    const [kept, fresh] = [await broker.connect(device('kept')), await broker.connect(device('new'))];
    await broker.idle();
    expect([payloads(kept), fresh.connack.sessionPresent]).toEqual([['for kept'], false]);
    await broker.advance('1m');
    expect((await broker.connect(device('ended'))).connack.sessionPresent).toBe(false);
  });

  it('the maximum age of retained messages waits for a day of uptime', async () => {
    await publish('state', 'on', { retain: true });
    await boot(365 * DAY);
    await broker.advance('12h');
    await boot(370 * DAY);
    await broker.advance(12 * HOUR - MINUTE);
    expect(await retained('state')).toEqual(['on']);
    await broker.advance('2m');
    expect(await retained('state')).toEqual([]);
  });

  it.each([
    [30, 1],
    [29, 0],
  ])('a stream is kept, unless its retention is lowered (%i days)', async (days, kept) => {
    const { clock, storage, meta } = broker;
    const restart = async (retentionMs: number) => {
      await broker.close();
      broker = await TestBroker.start({
        clock,
        storage,
        meta,
        engine: { streams: [{ name: 's', topicFilter: 's', retentionMs }] },
      });
    };
    await restart(30 * DAY);
    await publish('s', 'old');
    await boot(365 * DAY);
    await restart(days * DAY);
    await publish('s', 'new');
    await broker.advance('15m');
    expect((await retained('$replay/earliest/s')).length).toBe(1 + kept);
  });

  it('a nearly full disk ends the grace, with a record', async () => {
    await publish('state', 'on', { retain: true });
    await boot(365 * DAY);
    broker.clock.steps.endGrace();
    await broker.idle();
    await boot(365 * DAY);
    expect(await retained('state')).toEqual([]);
    expect(await new DeletionStore(broker.meta).list('unconfirmed')).toMatchObject([
      { code: 'retention', cause: expect.stringContaining('nearly full, so 8760 hours') },
    ]);
  });
});

it('a boot in 1970 continues from a correction that came just before it', async () => {
  setClock(8 * HOUR);
  await leaveSession('device');
  setClock(0);
  await boot(-START - broker.clock.now());
  setClock(0);
  expect(
    Math.abs(Number(broker.clock.steps.own.findLast(({ kind }) => kind === 'substitute')?.atMs) - START),
  ).toBeLessThan(MINUTE);
});

describe('on a node that is two hours ahead of a peer', () => {
  it('a ban holds', async () => {
    await ban(HOUR);
    await boot(2 * HOUR);
    broker.clock.steps.peers.observe('peer', START + broker.clock.now());
    expect(await isBanned()).toBe(true);
  });

  it('the data of that peer is delivered, and expires on time', async () => {
    for (const id of ['kept', 'ended']) await leaveSession(id);
    await publish('state', 'on', { retain: true, properties: { messageExpiryInterval: 3600 } });
    await publish('$delayed/10800/later', 'due', { retain: true });
    await boot(2 * HOUR);
    broker.clock.steps.peers.observe('peer', START + broker.clock.now());
    await broker.advance('59m');
    const kept = await broker.connect(device('kept'));
    await broker.idle();
    expect([payloads(kept), await retained('+')]).toEqual([['for kept'], ['on']]);
    await broker.advance('2m');
    expect([(await broker.connect(device('ended'))).connack.sessionPresent, await retained('+')]).toEqual([false, []]);
  });
});

it('a node that is behind two peers dates its expiring messages by their clocks', async () => {
  for (const peer of ['2', '3']) broker.clock.steps.peers.observe(peer, START + HOUR);
  const properties = { messageExpiryInterval: 60 };
  await publish('state', 'on', { retain: true, properties });
  await publish('$delayed/1/later', 'due', { retain: true, properties });
  (await broker.connect(device('lost', 0, will('status', properties)))).link.cut();
  await broker.advance('2s');
  for (const key of ['state', 'later', 'status']) {
    const stored = await broker.storage.readByKey('mqtt/default/retained', { key });
    const { publishedAtMs, expiresAtMs } = new StoredMessage(stored?.payload as Buffer);
    expect([publishedAtMs, expiresAtMs]).toEqual(
      [0, MINUTE].map((ms) => START + HOUR + ms + (key === 'later' ? 1000 : 0)),
    );
  }
  expect((await retained('+')).sort()).toEqual(['due', 'offline', 'on']);
  await broker.advance('1m');
  expect(await retained('+')).toEqual([]);
});
