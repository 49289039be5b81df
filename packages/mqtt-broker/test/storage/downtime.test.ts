// Downtime and a wrong clock at startup do not count toward the server's limits on sessions and queues.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type Clock, ManualClock } from '@robustmq/stdx/clock';
import { type Duration, milliseconds } from '@robustmq/stdx/duration';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const START_MS = Date.UTC(2027, 0, 1);
const FOREVER = 0xffff_ffff;
const KEPT = { session: 3, queue: 3 };
const DELETED = { session: 'expired', queue: 0 };

let test: TestBroker;
let clock: ManualClock;
let stores: Required<Pick<TestBrokerOptions, 'storage' | 'meta'>>;

beforeEach(() => {
  clock = new ManualClock();
  const ofProcess: Clock = {
    now: () => clock.now(),
    wallTime: () => clock.wallTime(),
    get steps() {
      return clock.steps;
    },
    setTimer: (...args) => clock.setTimer(...args),
    setImmediate: (fire) => clock.setImmediate(fire),
  };
  stores = { storage: new MemoryShardStorage({ clock: ofProcess }), meta: createMemoryMeta() };
});
afterEach(() => test.close());

async function boot(wallTimeMs: number, engine: TestBrokerOptions['engine'] = {}): Promise<void> {
  clock = new ManualClock({ wallTimeMs });
  test = await TestBroker.start({
    ...stores,
    clock,
    engine: { queues: { g: { filter: 'jobs', deliveriesMax: null, retryDelayMs: null } }, ...engine },
  });
}

async function restartAfter(downtimeMs: number, engine?: TestBrokerOptions['engine']): Promise<void> {
  await test.broker.close();
  await boot(clock.wallTime() + downtimeMs, engine);
}

/** Lets the time pass in a few jumps, which is much faster than firing each periodic timer. */
async function run(duration: Duration): Promise<void> {
  for (const ms of [10_000, milliseconds(duration) - 20_000, 10_000]) {
    clock.standStill(ms);
    await test.idle();
  }
}

const connect = (sessionExpiryInterval = FOREVER) =>
  test.connect({ clientId: 'billing', cleanStart: false, properties: { sessionExpiryInterval } });

async function fillQueues(expirySeconds = FOREVER, properties = {}): Promise<void> {
  const client = await connect(expirySeconds);
  await client.subscribe('jobs', { qos: 1 });
  client.disconnect();
  const publisher = await test.connect();
  for (let n = 0; n < 3; n++) publisher.publish({ topicName: 'jobs', payload: `${n}`, qos: 1, properties });
  await test.idle();
}

async function received() {
  await run('2m');
  await restartAfter(0); // a queue holds its first messages in memory
  const [client, worker] = [await connect(), await test.connect()];
  await worker.subscribe('$share/g/jobs', { qos: 1 });
  await test.advance('1s');
  const [session, queue] = [client, worker].map((one) => one.take().filter(({ type }) => type === 'publish').length);
  return { session: client.connack.sessionPresent ? session : 'expired', queue };
}

describe('queues [alone: days pass]', () => {
  it('survive ten days off, a further day and 20 restarts', async () => {
    await boot(START_MS);
    await fillQueues();
    await restartAfter(10 * DAY);
    for (let n = 0; n < 20; n++) {
      await run('72m');
      await (n % 2 === 0 ? test.kill() : restartAfter(2 * HOUR));
    }
    expect(await received()).toEqual(KEPT);
  });

  it.each([
    [13, KEPT],
    [15, DELETED],
  ])('age by the uptime of %i days on which the server runs 12 hours and crashes', async (days, expected) => {
    await boot(START_MS);
    await fillQueues();
    for (let day = 0; day < days; day++) {
      await run('12h');
      await test.kill();
      await restartAfter(12 * HOUR);
    }
    expect(await received()).toEqual(expected);
  });

  it.each([
    ['7m', KEPT],
    ['9m', DELETED],
  ] as const)(
    'that are almost due wait ten minutes after a long downtime (%s and two more)',
    async (wait, expected) => {
      await boot(START_MS);
      await fillQueues();
      await run(7 * DAY - MINUTE);
      await restartAfter(2 * HOUR);
      await run(wait);
      expect(await received()).toEqual(expected);
    },
  );

  it('expire on a server that never runs for ten minutes', async () => {
    const engine = { messageRetentionMs: 10 * MINUTE, sessionExpirySecondsMax: 600 };
    await boot(START_MS, engine);
    await fillQueues();
    for (let day = 0; day < 4; day++) {
      await run('3m');
      await restartAfter(DAY, engine);
    }
    expect(await received()).toEqual(DELETED);
  });

  describe.each([
    ['6d', KEPT],
    ['8d', DELETED],
  ] as const)('are right after %s of uptime', (uptime, expected) => {
    it.each([21 * DAY, -21 * DAY, -START_MS])('and a boot with a clock that is off by %i ms', async (errorMs) => {
      await boot(START_MS);
      await fillQueues();
      await restartAfter(errorMs);
      await run('15m');
      clock.setWallTime(clock.wallTime() - errorMs);
      await run(uptime);
      await restartAfter(0);
      expect(await received()).toEqual(expected);
    });

    it.each([2 * DAY, 3000 * DAY])(
      'if they were filled after a boot with a clock that was %i ms ahead',
      async (errorMs) => {
        await boot(START_MS + errorMs);
        const other = await test.connect({ clientId: 'other', properties: { sessionExpiryInterval: FOREVER } });
        await other.subscribe('boot', { qos: 1 });
        other.publish({ topicName: 'boot', payload: 'stored', qos: 1 });
        await test.advance('1s');
        clock.setWallTime(clock.wallTime() - errorMs);
        await run('15m');
        await fillQueues();
        await run(uptime);
        expect(await received()).toEqual(expected);
      },
    );

    it('if they were filled before the clock was set', async () => {
      await boot(DAY);
      await fillQueues();
      await restartAfter(START_MS);
      await run(uptime);
      expect(await received()).toEqual(expected);
    });
  });

  it.each([
    ['2d', KEPT],
    ['4d', DELETED],
  ] as const)('of a release without stored uptime keep their age of four days (%s more)', async (uptime, expected) => {
    await boot(START_MS);
    await fillQueues();
    await run('4d');
    await test.broker.publish({ topicName: 'state', payload: Buffer.from('on'), qos: 1, retain: true });
    await test.broker.close();
    for (const key of ['mqtt/default/uptime', 'clock-steps/1']) await stores.meta.delete({ key });
    await boot(clock.wallTime() + 10 * DAY);
    await test.broker.publish({ topicName: 'state', payload: Buffer.from('off'), qos: 1, retain: true });
    await test.kill();
    await run(uptime);
    expect(await received()).toEqual(expected);
  });

  it('survive a crash in the first minute between two boots with a clock that is ahead', async () => {
    const key = 'mqtt/default/uptime';
    await boot(START_MS + 21 * DAY);
    (await test.connect()).publish({ topicName: 'boot', payload: 'stored', qos: 1, retain: true });
    await test.advance('1s');
    clock.setWallTime(START_MS);
    await fillQueues();
    const stored = await stores.meta.get(key);
    await test.broker.close();
    // A crash would not have stored the uptime.
    await stores.meta.transact({
      when: [],
      then: [stored ? { put: { key, value: stored.value } } : { delete: { key } }],
    });
    await boot(START_MS + 21 * DAY + MINUTE);
    expect(await received()).toEqual(KEPT);
  });

  it('survive a downtime in which the maximum expiry is raised', async () => {
    await boot(START_MS);
    await fillQueues();
    await restartAfter(10 * DAY, { sessionExpirySecondsMax: 30 * 86_400 });
    expect(await received()).toEqual(KEPT);
  });

  it.each([1, 7, 9])('end by the calendar if the clients asked for %i days, after ten minutes', async (days) => {
    await boot(START_MS);
    await fillQueues(days * 86_400, { messageExpiryInterval: days * 86_400 });
    await restartAfter(10 * DAY);
    await run('9m');
    expect(await received()).toEqual(DELETED);
  });
});

it.each([
  ['5m', 1],
  ['12m', 0],
] as const)(
  'an expired retained message is hidden but kept for ten minutes of a wrong clock (%s) [alone: restarts]',
  async (wait, kept) => {
    const properties = { messageExpiryInterval: 86_400 };
    const retained = async () => {
      const client = await test.connect();
      await client.subscribe('state');
      await test.idle();
      return client.take().length;
    };
    await boot(START_MS);
    (await test.connect()).publish({ topicName: 'state', payload: 'on', qos: 1, retain: true, properties });
    await test.idle();
    await restartAfter(21 * DAY);
    expect(await retained()).toBe(0);
    await run(wait);
    clock.setWallTime(clock.wallTime() - 21 * DAY);
    expect(await retained()).toBe(kept);
  },
);

it("keeps a queue's dead letters for their retention in uptime [alone: days pass]", async () => {
  const engine = { queues: { g: { filter: 'jobs', deliveriesMax: 1, retryDelayMs: null } } };
  const count = async () => (await Promise.all([test.broker.queues.deadLetters('g'), test.idle()]))[0].total;
  await boot(START_MS, engine);
  const worker = await test.connect();
  await worker.subscribe('$share/g/jobs', { qos: 1 });
  await test.broker.publish({ topicName: 'jobs', payload: 'x', qos: 1 });
  worker.ack(PacketType.puback, (await worker.receive('publish')).packetId, ReasonCode.unspecifiedError);
  await test.idle();
  await restartAfter(40 * DAY, engine);
  await run('29d');
  expect(await count()).toBe(1);
  await run('2d');
  expect(await count()).toBe(0);
});

it.each([0, 2])('revives no deleted job of a future date after %i days [alone: the clock changes]', async (days) => {
  const setFilter = async (filter: string, replacesFilter?: string) => {
    const declared = test.broker.admin.shareGroups.declare(`q filter=${filter}`, { replacesFilter });
    await Promise.all([declared, test.advance('2s')]);
  };
  await boot(START_MS + DAY);
  await setFilter('t/#');
  for (const topicName of ['t/kept', 't/deleted']) await test.broker.publish({ topicName, payload: 'x', qos: 1 });
  clock.setWallTime(START_MS);
  await setFilter('t/kept', 't/#');
  await restartAfter(days * DAY);
  await setFilter('t/#', 't/kept');
  await test.broker.publish({ topicName: 't/new', payload: 'x', qos: 1 });
  const worker = await test.connect();
  await worker.subscribe('$share/q/t/#', { qos: 1 });
  await test.advance('2s');
  expect(worker.take()).toMatchObject([{ topicName: 't/kept' }, { topicName: 't/new' }]);
});

it('keeps the first messages of a stream that a clock in 1970 has dated [alone: the clock changes]', async () => {
  const engine = { streams: ['jobs keep=1000d jobs'] };
  await boot(5_000, engine);
  await fillQueues();
  await restartAfter(START_MS, engine);
  await run('20m');
  await test.broker.publish({ topicName: 'jobs', payload: 'x', qos: 1 });
  expect(await test.storage.describeShard('mqtt/default/streams/0-jobs')).toMatchObject({ logStart: 0, end: 4 });
});
