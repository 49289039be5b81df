import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { EventLog } from '../../src/diagnostics/event-log.js';
import { LiveTopicCounters } from '../../src/diagnostics/live-topic-counters.js';
import { MessageRate } from '../../src/diagnostics/message-rate.js';
import { topicsBelow } from '../../src/diagnostics/topic-tree-node.js';
import { nodeAt, Publishers } from '../../src/diagnostics/topic-tree-queries.js';
import { TestBroker } from '../../src/testing/index.js';

const LEVEL = { open: [undefined], sort: 'name', limit: 100 } as const;

describe('live topics', () => {
  it('are counted from the first query until a minute after the last, each message once', async () => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    const sensor = await server.connect({ clientId: 'sensor' });
    sensor.publish({ topicName: 'garden/before', payload: 'nobody looks' });
    await server.idle();
    expect((await admin.topics(LEVEL)).rows).toEqual([]);

    sensor.publish({ topicName: 'garden/north/temperature', payload: '21.4' });
    sensor.publish({ topicName: 'garden/north/temperature', payload: '21.5' });
    sensor.publish({ topicName: 'garden/valve', payload: 'open' });
    await server.idle();
    expect((await admin.topics(LEVEL)).rows).toMatchObject([
      { path: 'garden', topics: 2, isBranch: true, last: undefined },
    ]);
    const { rows } = await admin.topics({ ...LEVEL, open: ['garden', 'garden/north'] });
    expect(rows.map(({ path, last }) => [path, last?.payload.toString(), last?.publisherId])).toEqual([
      ['garden/north', undefined, undefined],
      ['garden/valve', 'open', 'sensor'],
      ['garden/north/temperature', '21.5', 'sensor'],
    ]);

    await server.advance('61s');
    sensor.publish({ topicName: 'garden/after', payload: 'nobody looks any more' });
    await server.idle();
    expect((await admin.topics(LEVEL)).rows).toEqual([]);
  });

  it('include retained messages immediately, and can be queried individually', async () => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    const valve = await server.connect({ clientId: 'valve' });
    valve.publish({ topicName: 'garden/valve', payload: 'open', retain: true });
    await server.idle();
    await admin.topics(LEVEL);
    await server.idle();
    const [row] = (await admin.topics({ ...LEVEL, open: ['garden'] })).rows;
    expect(row).toMatchObject({ path: 'garden/valve', isRetained: true, rate: 0, last: { payloadBytes: 4 } });
    expect(admin.topic('garden/valve').retained?.payload.toString()).toBe('open');
  });

  it('can be searched by words and by a filter, and report changes since a given round', async () => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    await admin.topics(LEVEL);
    const sensor = await server.connect();
    for (const topicName of ['a/Temp/1', 'a/temp/2', 'b/level']) sensor.publish({ topicName, payload: 'x' });
    await server.idle();
    const found = async (matching: string) => (await admin.topics({ ...LEVEL, matching })).rows.map(({ path }) => path);
    expect(await found('temp')).toEqual(['a/Temp/1', 'a/temp/2']);
    expect(await found('1 temp')).toEqual(['a/Temp/1']);
    expect(await found('+/level')).toEqual(['b/level']);
    expect(await found('nothing')).toEqual([]);
    const { round } = await admin.topics(LEVEL);
    sensor.publish({ topicName: 'b/level', payload: 'y' });
    await server.idle();
    expect((await admin.topics({ ...LEVEL, since: round })).rows.map(({ path }) => path)).toEqual(['b']);
  });

  it('report a rate, also for infrequent messages', async () => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    const sensor = await server.connect();
    for (let second = 0; second < 40; second++) {
      await admin.topics(LEVEL);
      for (let i = 0; i < 5; i++) sensor.publish({ topicName: 'busy', payload: 'x' });
      if (second % 20 === 0) sensor.publish({ topicName: 'seldom', payload: 'x' });
      await server.advance('1s');
    }
    const [busy, seldom] = (await admin.topics(LEVEL)).rows;
    expect(busy?.rate).toBeCloseTo(5, 0);
    expect(seldom?.rate).toBeCloseTo(1 / 20, 2);
  });
});

it('topics beyond the limit are counted in their branches, with their publishers', async () => {
  const clock = new ManualClock();
  const liveTopics = new LiveTopicCounters(clock, 32 * 2 ** 20);
  liveTopics.view();
  const publish = (topicName: string, payload: string) => {
    const message = { topicName, payload: Buffer.from(payload), qos: 0, retain: false, publisherId: 'sensor' } as const;
    liveTopics.count({ ...message, properties: undefined, publishedAtMs: 0, expiresAtMs: undefined }, {});
  };
  publish('plant/line', 'runs');
  for (let i = 0; i < 30_000; i++) publish(`plant/line/device-${i}`, `${i}`);
  const { counting } = liveTopics.view();
  expect(counting.topics).toBe(20_000);
  expect(counting.uncounted.value).toBeGreaterThan(9_900);
  const line = nodeAt(counting.root, 'plant/line');
  expect(line?.own?.last?.payload.toString()).toBe('runs');
  const flow = new Publishers(counting, { filter: '#', groupOf: () => 'plant', topicsMax: 9 });
  for (const topic of topicsBelow(counting.root)) flow.offer(topic, clock.now());
  expect(flow.report()).toMatchObject({ publishers: [{ publisher: 'sensor' }], more: { count: 0, rate: 0 } });
  expect(flow.report().publishers[0]?.rate).toBeGreaterThan(25_000);
  liveTopics.close();
});

describe('the receivers of a message', () => {
  it('are reported as in a real delivery, with the reason', async () => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    const connect = (clientId: string, sessionExpiryInterval = 0) =>
      server.connect({ clientId, properties: { sessionExpiryInterval } });
    const hub = await connect('hub');
    await hub.subscribe('garden/#', { qos: 1 });
    const logger = await connect('logger', 3600);
    await logger.subscribe('garden/+', { qos: 1 });
    await logger.disconnect();
    const narrow = await server.connect({ clientId: 'narrow', properties: { maximumPacketSize: 50 } });
    await narrow.subscribe('garden/valve', { qos: 0 });
    const outcomes = (payloadBytes: number, qos: 0 | 1) => {
      const { receivers } = admin.receivers({ topicName: 'garden/valve', qos, payloadBytes, publisherId: '' });
      return Object.fromEntries(receivers.map(({ clientId, fate }) => [clientId, fate]));
    };
    expect(outcomes(4, 1)).toEqual({ hub: 'got', logger: 'away', narrow: 'got' });
    expect(outcomes(400, 0)).toEqual({ hub: 'got', logger: 'not kept', narrow: 'too large' });

    const publisher = await connect('publisher');
    for (let i = 0; i < 3; i++) publisher.publish({ topicName: 'garden/valve', payload: `${i}`, qos: 1 });
    await server.idle();
    const { receivers } = admin.receivers({ topicName: 'garden/valve', qos: 1, payloadBytes: 1, publisherId: '' });
    expect(receivers.find(({ clientId }) => clientId === 'logger')?.waiting).toBe(3);
  });

  it('include an offline share group, which keeps no QoS 0 message', async () => {
    await using server = await TestBroker.start();
    const worker = await server.connect({ clientId: 'worker', properties: { sessionExpiryInterval: 3600 } });
    await worker.subscribe('$share/g/jobs/#', { qos: 1 });
    await worker.disconnect();
    await server.idle();
    const fatesAt = (qos: 0 | 1) =>
      server.running.admin
        .receivers({ topicName: 'jobs/1', qos, payloadBytes: 1, publisherId: '' })
        .receivers.map(({ fate }) => fate);
    expect([fatesAt(1), fatesAt(0)]).toEqual([['away'], ['not kept']]);
  });
});

describe('clients', () => {
  it('are listed with their state, in pages and in order', async () => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    for (let i = 0; i < 30; i++) await server.connect({ clientId: `device-${String(i).padStart(2, '0')}` });
    const logger = await server.connect({ clientId: 'logger', properties: { sessionExpiryInterval: 3600 } });
    await logger.subscribe('garden/#', { qos: 1 });
    logger.disconnect();
    await server.idle();
    const publisher = await server.connect({ clientId: 'publisher', username: 'ann' });
    const hub = await server.connect({ clientId: 'hub' });
    await hub.subscribe('garden/#');
    await admin.clients({ matching: '', limit: 100 }); // a query starts the counting
    const begunMs = server.clock.wallTime();
    for (let i = 0; i < 4; i++) publisher.publish({ topicName: 'garden/valve', payload: 'x', qos: 1 });
    await server.advance('2s');

    const ids = async (query: object) =>
      (await admin.clients({ matching: '', limit: 3, ...query })).clients.map(({ clientId }) => clientId);
    expect(await ids({})).toEqual(['device-00', 'device-01', 'device-02']);
    expect(await ids({ after: 'device-28' })).toEqual(['device-29', 'hub', 'logger']);
    expect(await ids({ state: 'away' })).toEqual(['logger']);
    expect((await ids({ top: 'waiting' }))[0]).toBe('logger');
    const publishers = await admin.clients({ matching: '', limit: 1, top: 'publishes' });
    expect(publishers.clients).toMatchObject([{ clientId: 'publisher', publishes: 2, gets: 0 }]);
    const receivers = await admin.clients({ matching: '', limit: 1, top: 'gets' });
    expect(receivers.clients).toMatchObject([{ clientId: 'hub', publishes: 0, gets: 2 }]);
    expect(await ids({ matching: 'blish' })).toEqual(['publisher']);
    expect((await admin.clients({ matching: 'device', limit: 1 })).total).toBe(30);
    expect(await admin.client('logger')).toMatchObject({
      state: 'away',
      waiting: 4,
      oldestMs: begunMs,
      expirySeconds: 3600,
      address: undefined,
      subscriptions: [{ filter: 'garden/#', qos: 1 }],
    });
  });

  it.each(['connected', 'away'] as const)('lose their session when an operator ends it: %s', async (state) => {
    await using server = await TestBroker.start();
    const { admin } = server.running;
    const options = { clientId: 'c', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
    const client = await server.connect(options);
    await client.subscribe('a', { qos: 1 });
    if (state === 'away') client.disconnect();
    await server.idle();
    expect(await admin.disconnectClient('c', 'connection')).toBe(state);
    await server.idle();
    expect((await admin.client('c'))?.state).toBe('away');
    const again = state === 'connected' ? await server.connect(options) : undefined;
    expect(again?.connack.sessionPresent ?? true).toBe(true);
    expect(await admin.disconnectClient('c', 'session')).toBe(state);
    await server.idle();
    expect(await admin.client('c')).toBeUndefined();
    expect(await admin.disconnectClient('c', 'session')).toBe('unknown');
    expect((await server.connect(options)).connack.sessionPresent).toBe(false);
  });
});

it('publisher latency is timed for stored messages, and only counted for the rest [alone: acks are immediate]', async () => {
  await using server = await TestBroker.start();
  const sensor = await server.connect();
  for (const qos of [0, 1, 2] as const) sensor.publish({ topicName: 'a', payload: 'x', qos });
  await server.idle();
  expect(server.broker.stats.acks).toEqual({ atOnce: 2, later: 0, timed: 0, timedMs: 0 });
  const logger = await server.connect({ clientId: 'logger', properties: { sessionExpiryInterval: 60 } });
  await logger.subscribe('a', { qos: 1 });
  for (let i = 0; i < 3; i++) sensor.publish({ topicName: 'a', payload: 'x', qos: 1 });
  await server.idle();
  expect(server.broker.stats.acks).toMatchObject({ atOnce: 2, later: 3, timed: 1 });
});

describe('events', () => {
  it('report why a message was dropped, a client refused or a connection closed', async () => {
    await using server = await TestBroker.start({ auth: { acl: { rules: ['deny all secret/#', 'allow all #'] } } });
    const { admin } = server.running;
    const narrow = await server.connect({ clientId: 'narrow', properties: { maximumPacketSize: 20 } });
    await narrow.subscribe('garden/#');
    const sensor = await server.connect({ clientId: 'sensor' });
    await sensor.subscribe('secret/#');
    for (let i = 0; i < 5; i++) sensor.publish({ topicName: 'garden/valve', payload: 'larger than that' });
    sensor.publish({ topicName: 'secret/recipe', payload: 'x', qos: 1 });
    for (let i = 0; i < 2; i++) await server.connect({ clientId: 'twin' });
    await server.idle();
    expect(admin.events({ topic: 'secret/recipe', limit: 9 }).map(({ topic }) => topic)).toEqual([
      'secret/recipe',
      'secret/#',
    ]);
    const found = admin.events({ limit: 100 }).map(({ kind, client, topic, count }) => [kind, client, topic, count]);
    expect(found).toContainEqual(['dropped', 'narrow', 'garden/valve', 5]);
    expect(found).toContainEqual(['refused', 'sensor', 'secret/recipe', 1]);
    expect(found).toContainEqual(['taken over', 'twin', undefined, 1]);
    expect(found).toContainEqual(['connected', 'sensor', undefined, 1]);
    const [refused] = admin.events({ kind: 'refused', topic: 'secret/recipe', limit: 1 });
    expect(refused?.reason).toMatch(/denies secret/);
    await server.advance('11s');
    sensor.publish({ topicName: 'garden/valve', payload: 'larger than that' });
    await server.idle();
    expect(admin.events({ kind: 'dropped', limit: 9 }).map(({ count }) => count)).toEqual([1, 5]);
  });

  it('name the client that does not read a wide fan-out [alone: a large load]', async () => {
    await using server = await TestBroker.start({ limits: { burstBytesMax: 512 * 1024 } });
    const crowd = await Promise.all(Array.from({ length: 80 }, (_, i) => server.connect({ clientId: `reader-${i}` })));
    for (const reader of crowd) await reader.subscribe('news');
    const sensor = await server.connect({ clientId: 'sensor' });
    crowd[7]?.link.freeze();
    while (server.broker.stats.messagesDropped.congested === 0) {
      for (let i = 0; i < 50; i++) sensor.publish({ topicName: 'news', payload: 'x'.repeat(3000) });
      await server.idle();
    }
    const dropped = server.running.admin.events({ kind: 'dropped', limit: 9 });
    expect(dropped).toMatchObject([{ client: 'reader-7', topic: 'news', reason: 'congested' }]);
  });

  it('share one capacity, in which a flood of one kind hides no other, and report since when they are complete', () => {
    const clock = new ManualClock();
    const log = new EventLog(clock);
    const startMs = clock.wallTime();
    log.add('refused', { client: 'first', reason: 'r' });
    clock.advance('1m');
    for (let i = 0; i < 19_999; i++) log.add('connected', { client: `c${i}`, reason: 'r' });
    expect([log.find({ client: 'c0', limit: 9 }).length, log.completeSinceMs()]).toEqual([1, startMs]);
    log.add('connected', { client: 'last', reason: 'r' });
    expect([log.find({ client: 'c0', limit: 9 }).length, log.completeSinceMs()]).toEqual([0, startMs + 60_000]);
    for (let i = 0; i < 2_000; i++) log.add('limit', { client: `${i}`.padEnd(2_000, 'x'), reason: 'r' });
    const count = (kind: 'connected' | 'limit' | 'refused') => log.find({ kind, limit: 100_000 }).length;
    expect(count('limit') * 2_048).toBeLessThan(3.1 * 2 ** 20);
    expect(count('connected')).toBeGreaterThan(10_000);
    expect([count('refused'), log.completeSinceMs('refused')]).toEqual([1, startMs]);
  });
});

describe('a rate', () => {
  it.each([
    [1_000, 20_000],
    [60_000, 181_000],
    [3_600_000, 301_000],
  ])('of one message every %p ms is 0 after a silence of %p ms', (gapMs, silentMs) => {
    const rate = new MessageRate();
    for (let i = 1; i <= 30; i++) rate.add(1, i * gapMs);
    expect((rate.perSecond(30.05 * gapMs, 0) * gapMs) / 1000).toBeCloseTo(1, 0);
    expect(rate.perSecond(30 * gapMs + silentMs, 0)).toBe(0);
  });

  it.each([5_000, 15_000, 25_000, 45_000])(
    'of each device of a fleet adds up to that of the fleet after %p ms',
    (nowMs) => {
      let sum = 0;
      for (let firstMs = 0; firstMs < 17_000; firstMs += 17) {
        const rate = new MessageRate();
        for (let atMs = firstMs; atMs < nowMs; atMs += 17_000) rate.add(1, atMs);
        sum += rate.perSecond(nowMs, 0);
      }
      expect(Math.abs(sum / (1000 / 17) - 1)).toBeLessThan(0.15);
    },
  );

  it('of a client that publishes once a minute is known between its messages', async () => {
    await using server = await TestBroker.start();
    const sensor = await server.connect({ clientId: 'sensor', keepAlive: 0 });
    const publishes = async () => (await server.running.admin.client('sensor'))?.publishes;
    for (let minute = 0; minute < 3; minute++) {
      sensor.publish({ topicName: 'a', payload: 'x' });
      await server.advance('59s');
    }
    await publishes();
    await server.advance('2s');
    expect(await publishes()).toBeCloseTo(1 / 59, 3);
  });
});

it('the flow omits idle publishers, and merges a fleet by prefix without hiding a flood', () => {
  const clock = new ManualClock();
  const liveTopics = new LiveTopicCounters(clock, 32 * 2 ** 20);
  liveTopics.view();
  const publish = (publisherId: string) => {
    const message = { topicName: `plant/${publisherId}`, payload: Buffer.alloc(0), qos: 0, retain: false } as const;
    liveTopics.count({ ...message, publisherId, properties: undefined, publishedAtMs: 0, expiresAtMs: undefined }, {});
  };
  const report = () => {
    const { counting } = liveTopics.view();
    const flow = new Publishers(counting, { filter: '#', groupOf: () => 'plant', topicsMax: 9, isGrouped: true });
    for (const topic of topicsBelow(counting.root)) flow.offer(topic, clock.now());
    return flow.report();
  };
  for (let i = 0; i < 300; i++) publish(i < 200 ? `site07-device-${i}` : `meter${i}`);
  for (let i = 0; i < 50; i++) publish('site07-flood');
  expect(report()).toMatchObject({
    publishers: [
      { publisher: 'site07…', count: 200 },
      { publisher: 'meter…', count: 100 },
      { publisher: 'site07-flood' },
    ],
    published: [{ rate: 200 }, { rate: 100 }, { rate: 50 }],
    more: { count: 0 },
  });
  clock.advance('30s');
  expect(report()).toMatchObject({ topics: [], publishers: [], published: [] });
  liveTopics.close();
});

it('a newly opened topic takes the slot of a topic that is no longer watched', () => {
  const clock = new ManualClock();
  const liveTopics = new LiveTopicCounters(clock, 32 * 2 ** 20);
  for (let i = 0; i < 8; i++) liveTopics.open(`topic/${i}`);
  expect(liveTopics.open('ninth')).toBeUndefined();
  clock.advance('4s');
  expect(liveTopics.open('ninth')).toBeDefined();
});

it.each([0, 1, 2] as const)("counts a client's denied messages at QoS %i in its rate", async (qos) => {
  await using server = await TestBroker.start();
  await server.broker.reconfigure({ rules: ['deny all #'], limits: {} });
  const flooder = await server.connect();
  const query = () => server.broker.admin.clients({ matching: '', limit: 1, top: 'publishes' });
  await query();
  for (let i = 0; i < 4; i++) flooder.publish({ topicName: 'plant/7', payload: 'x', qos });
  await server.advance('2s');
  expect((await query()).clients).toMatchObject([{ publishes: 2 }]);
});
