// Timeouts, rate limits and large messages. backlog-history.ts checks the progress of whole backlogs.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { pause } from '@robustmq/stdx/pause';
import type { BridgeSettings, Sink } from '../src/index.js';
import { MemoryKafka } from './memory-kafka.js';
import { payloadOf } from './payload-ids.js';
import { attempt, sinkMessage } from './sink-message.js';
import {
  behind,
  kafkaTarget,
  oneWorker,
  rateLimit,
  type Service,
  type Target,
  Uplink,
  webhookTarget,
} from './slow-targets.js';
import { TwoBrokers } from './two-brokers.js';

let two: TwoBrokers;
beforeEach(async () => {
  two = await TwoBrokers.start();
});
afterEach(async () => {
  await Promise.all([two[Symbol.asyncDispose](), two.clock.advanceAndSettle(10_000)]);
});

const never = () => new Promise<never>(() => {});
/** Ids on 20 topics. The first letter of an id is its topic. */
const many = (count: number) => Array.from({ length: count }, (_, n) => `${String.fromCharCode(65 + (n % 20))}${n}`);

async function start({ createSink, stored }: Target, settings: Partial<BridgeSettings> = {}) {
  await two.startBridge({ url: ['http://target'], out: ['t/# -> all'], ...settings }, { createSink });
  return stored;
}
const serve = (service: Service, batch = 1) => start(webhookTarget(two.clock, service, { batch }));

async function publish(ids: readonly string[], bytes = 0) {
  await Promise.all(
    ids.map((id) => two.edge.broker.publish({ topicName: `t/${id[0]}`, payload: payloadOf(id, bytes), qos: 1 })),
  );
  await two.idle();
}

async function pass(seconds: number) {
  for (let second = 0; second < seconds; second++) await two.clock.advanceAndSettle(1000);
}

it.each([100, 20_000])('requests of %i ms grow from one to the configured concurrency', async (ms) => {
  const counts: number[] = [];
  let inFlight = 0;
  await serve(async ({ ids }) => {
    if (ids.length === 0) return {};
    counts.push(++inFlight);
    await pause(two.clock, ms);
    inFlight--;
    return {};
  });
  await publish(many(80));
  expect(counts).toEqual([1]);
  await pass(ms / 100);
  expect(Math.max(...counts)).toBe(16);
});

it('a service that needs 12 s per request gets concurrent requests again after an outage', async () => {
  let isDown = false;
  await serve(async ({ ids }) => {
    if (ids.length > 0) await (isDown ? never() : pause(two.clock, 12_000));
    return {};
  });
  await publish(many(60));
  await pass(20);
  isDown = true;
  await pass(25);
  isDown = false;
  await pass(130);
  expect(two.bridge.stats.sent).toBe(60);
});

it('a service that leaves one request in 50 unanswered keeps its concurrency', async () => {
  let requests = 0;
  await serve(async ({ ids }) => {
    if (ids.length > 0) await (++requests % 50 === 0 ? never() : pause(two.clock, 2000));
    return {};
  });
  await publish(many(500));
  await pass(76);
  expect(two.bridge.stats.sent).toBeGreaterThan(430);
});

it.each([1, 100])('large messages that hang delay only their own topics, with batch = %i', async (batch) => {
  const stored = await serve(async ({ bytes }) => (bytes > 50_000 ? never() : {}), batch);
  await publish(['a', 'b', 'c'], 60_000);
  await publish(['cLater']);
  const alarms: string[] = [];
  for (let round = 0; round < 30; round++) {
    await pass(10);
    alarms.push(`z${round}`);
    await publish(alarms.slice(-1));
    expect(stored()).toEqual(alarms);
  }
});

it('a worker that needs most of the timeout gets every message', async () => {
  await serve(oneWorker(two.clock, () => 20_000));
  await publish(many(30));
  await pass(1000);
  expect(two.bridge.stats).toMatchObject({ sent: 30, refused: 0 });
});

it.each([[['a']], [['a', 'b', 'c']]])(
  'hanging messages on %j become dead letters while other topics flow',
  async (topics) => {
    const stored = await serve(async ({ ids }) => (ids[0]?.endsWith('hangs') ? never() : {}));
    await publish(topics.flatMap((topic) => [`${topic}hangs`, `${topic}later`]));
    // Until a request succeeds, several that hang look like an overloaded target.
    await publish(['z']);
    await pass(31 * (topics.length - 1));
    for (let round = 0; round < 45 * topics.length; round++) {
      await publish([`z${round}`]);
      await pass(2);
      expect(stored()).toContain(`z${round}`);
      await pass(8);
    }
    expect(two.bridge.stats).toMatchObject({ refused: topics.length, sent: 46 * topics.length + 1 });
  },
);

it('small messages do not keep timing out behind large ones at a slow worker', async () => {
  await serve(oneWorker(two.clock, () => 20_000));
  for (const [n, id] of many(30).entries()) await publish([id], n % 2 === 0 ? 60_000 : 0);
  await pass(750);
  expect(two.bridge.stats).toMatchObject({ sent: 30, refused: 0 });
});

it('a target that stops responding is reported, gets one request at a time, and loses nothing', async () => {
  let isDown = false;
  let requests = 0;
  await serve(async () => (++requests && isDown ? never() : {}));
  await publish(many(40));
  isDown = true;
  await publish(many(40));
  await pass(91);
  expect(two.bridge.state).toMatchObject({ kind: 'waiting', why: expect.stringContaining('within 30 s') });
  requests = 0;
  await pass(300);
  expect(requests).toBe(10);
  isDown = false;
  await pass(45);
  expect([two.bridge.state, two.bridge.stats]).toMatchObject([{ kind: 'connected' }, { sent: 80, refused: 0 }]);
});

it('a large message gets its time although small ones share the link', async () => {
  await serve(behind(new Uplink(two.clock, 1100)));
  await publish(['large'], 60_000);
  await publish(many(150), 1000);
  await pass(200);
  expect(two.bridge.stats).toMatchObject({ sent: 151, repeated: 0 });
});

it('large requests to a target that has stopped responding do not extend each other', async () => {
  let isDown = false;
  let hung = 0;
  await serve(async () => (isDown && ++hung ? never() : pause(two.clock, 100).then(() => ({}))));
  await publish(many(80), 60_000);
  await pass(5);
  isDown = true;
  await publish(many(16), 60_000);
  expect(hung).toBe(16);
  isDown = false;
  await pass(100);
  expect(two.bridge.stats).toMatchObject({ sent: 96, refused: 0 });
});

it('Retry-After pauses all topics without another probe, and expired messages are skipped', async () => {
  const requests: string[] = [];
  const service: Service = async ({ ids }) =>
    requests.push(ids[0] ?? 'HEAD') === 2 ? { status: 429, retryAfter: '60' } : {};
  await start(webhookTarget(two.clock, service), { max_age: '45s' });
  await publish(['a']);
  await pass(30);
  await publish(['b']);
  await pass(29);
  expect(requests).toEqual(['HEAD', 'a']);
  expect(two.bridge.state).toMatchObject({ kind: 'waiting', untilMs: two.clock.now() + 1000 });
  await pass(2);
  expect([requests, two.bridge.stats.tooOld, two.bridge.state.kind]).toEqual([['HEAD', 'a', 'b'], 1, 'connected']);
});

it('status 429 counts against no message, and the pace recovers', async () => {
  const statuses = [...Array.from({ length: 12 }, () => 429), 500, 500];
  const stored = await serve(async ({ ids }) => ({ status: (ids[0] === 'a1' && statuses.shift()) || 200 }));
  await publish(['a1', 'a2']);
  await pass(150);
  expect(stored()).toEqual(['a1', 'a2']);
  await publish(many(20));
  expect(stored()).toHaveLength(22);
});

it.each([400, 500])('a message that causes status %i is found in a batch despite a rate limit', async (status) => {
  const limit = rateLimit(two.clock, () => 1, 1);
  await serve(
    async (request) => ({ status: request.ids.includes('A40') ? status : 200, ...(await limit(request)) }),
    50,
  );
  await publish(many(100));
  await pass(200);
  expect(two.bridge.stats).toMatchObject({ sent: 99, refused: 1 });
});

/** Publishes five messages a second, and returns the most that were waiting during the last 20 seconds. */
async function backlogAfter(seconds: number): Promise<number> {
  const ids = many(5 * seconds);
  const before = two.bridge.stats.sent;
  const waiting: number[] = [];
  for (let end = 5; end <= ids.length; end += 5) {
    await publish(ids.slice(end - 5, end));
    await pass(1);
    waiting.push(before + end - two.bridge.stats.sent);
  }
  return Math.max(...waiting.slice(-20));
}

it.each([
  [504, 20, 'abcd'],
  [504, 6000, 'abcd'],
  [429, 20, 'abcdefgh'],
])('topics that always get status %i after %i ms do not slow the others', async (status, ms, topics) => {
  await serve(async ({ ids: [id] }) => {
    if (id !== undefined) await pause(two.clock, id.endsWith('fails') ? ms : 600);
    return id?.endsWith('fails') ? { status } : {};
  });
  await publish([...topics].map((topic) => `${topic}fails`));
  expect(await backlogAfter(60)).toBeLessThanOrEqual(5);
  expect(two.bridge.stats.refused).toBe(0);
});

it('the bridge keeps up if one request in 20 gets status 429 at any rate', async () => {
  let requests = 0;
  await serve(async () => (++requests % 20 === 0 ? { status: 429 } : {}));
  expect(await backlogAfter(90)).toBeLessThanOrEqual(5);
});

it('the pace adapts to a rate limit with Retry-After, and no topic starves', async () => {
  const limit = rateLimit(two.clock, () => 10, 1);
  const stored = await serve(async (request) => ({ retryAfter: '1', ...(await limit(request)) }));
  await publish(many(100));
  await pass(40);
  expect(stored()).toHaveLength(100);
});

it.each([408, 504])('status %i after a wait shrinks the window', async (status) => {
  let isOverloaded = false;
  let inFlight = 0;
  await serve(async () => {
    if (!isOverloaded) return {};
    inFlight++;
    await pause(two.clock, 15_000);
    inFlight--;
    return { status };
  });
  await publish(many(80));
  isOverloaded = true;
  await publish(many(20));
  expect(inFlight).toBeGreaterThan(2);
  await pass(20);
  expect(inFlight).toBe(1);
});

it('batches grow after a fast service has slowed to 8 s per request', async () => {
  let ms = 1;
  const service = oneWorker(two.clock, () => ms);
  const stored = await start(webhookTarget(two.clock, service, { batch: 100, concurrency: 1 }));
  await publish(many(100));
  await two.clock.advanceAndSettle(1);
  ms = 8000;
  await pass(60);
  expect(stored()).toEqual(many(100));
});

it('an idle bridge reports a webhook that is down', async () => {
  await serve(() => Promise.reject(new Error('connect ECONNREFUSED')));
  expect(two.bridge.state).toMatchObject({ kind: 'waiting', why: 'connect ECONNREFUSED' });
});

it('an inconclusive batch grows beyond the window until it has a valid row', async () => {
  const write: Sink['write'] = async (batch) =>
    new Map(batch.length > 5 ? [] : batch.map((_, index) => [index, { why: 'no partition', cause: 'inconclusive' }]));
  await start({ createSink: () => ({ batchMax: 1000, write, close: async () => {} }), stored: () => [] });
  await publish(many(6));
  await pass(2);
  expect(two.bridge.stats.sent).toBe(6);
});

it('a Kafka batch of small records times out after 30 s, and is repeated with the time for its size', async () => {
  const kafka = new MemoryKafka();
  const { createSink, stored } = kafkaTarget(two.clock, new Uplink(two.clock, 1100), kafka);
  const sink = createSink();
  const batch = many(100).map((id) => sinkMessage(payloadOf(id, 1000), { topic: 'all' }));
  const [{ deferred }] = await Promise.all([attempt(sink, batch), pass(31)]);
  expect(deferred[0]).toMatchObject([0, { cause: 'timeout', why: expect.stringContaining('within 30 s') }]);
  await Promise.all([attempt(sink, batch.slice(0, 1)), pass(110)]);
  expect([stored(), kafka.produced]).toEqual([many(100), 1]);
  await sink.close();
});
