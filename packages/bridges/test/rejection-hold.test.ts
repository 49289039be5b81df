// One sender of invalid messages does not stop a bridge, and a target that rejects everything keeps its queue.

import { describe, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import type { Sink } from '../src/index.js';
import { LookAhead } from '../src/mqtt/look-ahead.js';
import { HttpPost } from '../src/webhook/http-post.js';
import { WebhookSink } from '../src/webhook/webhook-sink.js';
import { LimitedService } from './limited-service.js';
import { TwoBrokers, texts } from './two-brokers.js';

const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, n) => `${prefix}${n}`);

/** The sinks batch and order messages like the real ones. */
const SINKS: Record<string, Pick<Sink, 'batchMax' | 'concurrency' | 'resumeOffset'>> = {
  webhook: { batchMax: 1, concurrency: 16 },
  'ordered webhook': { batchMax: 1 },
  Kafka: { batchMax: 25, concurrency: 1 },
  PostgreSQL: { batchMax: 25, resumeOffset: async () => undefined },
};
const WINDOW = 50;

async function start(kind: string, settings: { max_age?: string } = {}, stream?: string) {
  const target = { isBroken: false, deniesAlarms: false, accepted: [] as string[] };
  const authorizer = {
    mayPublish: (_: unknown, topic: string) =>
      target.isBroken || topic.includes('bad') || (target.deniesAlarms && topic.includes('alarm')) ? 'deny' : 'allow',
    maySubscribe: () => 'allow' as const,
  } as const;
  const two = await TwoBrokers.start({
    edge: { engine: { streams: kind === 'PostgreSQL' ? ['all t/#'] : stream ? [stream] : [] } },
    cloud: { hooks: { authorizer }, engine: { receiveMaximum: WINDOW } },
  });
  const there = await two.cloud.connect({ keepAlive: 0 });
  await there.subscribe('t/#');
  const write: Sink['write'] = async (batch, { storeRejected, mayCommit }) => {
    const payloads = batch.map(({ payload }) => String(payload));
    const isRejected = payloads.map((text) => target.isBroken || text.startsWith('bad'));
    await storeRejected(new Map(isRejected.flatMap((is, index) => (is ? [[index, { why: 'invalid' }] as const] : []))));
    if (mayCommit?.()) target.accepted.push(...payloads.filter((_, index) => !isRejected[index]));
  };
  const bridge = await two.startBridge(
    { url: [kind === 'MQTT' ? 'mqtt://cloud' : 'http://target'], out: ['t/#'], ...settings },
    { createSink: () => ({ batchMax: 1, ...SINKS[kind], window: WINDOW, write, close: async () => {} }) },
  );
  const publish = async (topicOf: (n: number) => string, payloads: readonly string[]) => {
    await Promise.all(
      payloads.map((payload, n) => two.edge.broker.publish({ topicName: topicOf(n), payload, qos: 1 })),
    );
    await two.idle();
  };
  const pass = async (steps: number, stepMs = 1000) => {
    for (let step = 0; step < steps; step++) await two.advance(stepMs);
    target.accepted.push(...texts(there));
  };
  return { two, bridge, target, publish, pass, [Symbol.asyncDispose]: () => two[Symbol.asyncDispose]() };
}

describe.each([...Object.keys(SINKS), 'MQTT'])('%s:', (kind) => {
  it.each([
    [30, 1],
    [3 * WINDOW, 1],
    [3 * WINDOW, 100],
  ])('other topics flow after %i invalid messages on %i topics', async (count, topics) => {
    await using run = await start(kind);
    await run.publish((n) => `t/bad/${n % topics}`, numbered('bad', count));
    await run.publish(() => 't/good', numbered('good', 10));
    await run.pass(5);
    expect(run.target.accepted).toEqual(numbered('good', 10));
    expect(run.bridge.stats).toMatchObject({ sent: 10, refused: count });
    expect(run.bridge.state.kind).toBe('connected');
  });

  it.each([1, 7])('a target that rejects all of %i topics keeps its queue, in order', async (topics) => {
    await using run = await start(kind);
    const { two, bridge, target } = run;
    const publishedMs = two.clock.wallTime();
    target.isBroken = true;
    await run.publish((n) => `t/${n % topics}`, numbered('', 120));
    await run.pass(12, 60_000);
    const { refused } = bridge.stats;
    expect(refused).toBeLessThanOrEqual(20);
    expect(bridge.state).toMatchObject({ kind: 'held', why: expect.stringMatching(/rejects every message/) });
    expect((await two.edge.running.admin.client('$bridge/cloud'))?.oldestMs).toBe(publishedMs);
    target.isBroken = false;
    await run.pass(15);
    expect([bridge.stats.refused, target.accepted.length]).toEqual([refused, 120 - refused]);
    const ofFirst = target.accepted.map(Number).filter((n) => n % topics === 0);
    expect(ofFirst).toEqual(ofFirst.toSorted((a, b) => a - b));
  });

  it.each([
    ['in its first connection', 2, 1000],
    ['after ten minutes', 11, 55_000],
  ])('an operator turns the held messages into dead letters %s', async (_, steps, stepMs) => {
    await using run = await start(kind);
    const { bridge } = run;
    await run.publish((n) => `t/bad/${n % 2}`, numbered('bad', 65));
    await run.pass(steps, stepMs);
    const held = 65 - bridge.stats.refused;
    expect([bridge.state.kind, bridge.heldMessages, bridge.rejectHeld()]).toEqual(['held', held, held]);
    await run.pass(3);
    expect([bridge.state.kind, bridge.stats.refused, bridge.heldMessages]).toEqual(['connected', 65, 0]);
    await run.publish(() => 't/bad/later', numbered('bad later', 45));
    await run.pass(2);
    expect(bridge.state.kind).toBe('held');
  });

  it('held messages survive a crash', async () => {
    await using run = await start(kind);
    run.target.isBroken = true;
    await run.publish(() => 't/a', numbered('', 40));
    await run.pass(2);
    await run.two.edge.kill();
    run.target.isBroken = false;
    await run.pass(5);
    expect(run.target.accepted.slice(-20)).toEqual(numbered('', 40).slice(20));
  });

  it('held messages expire after max_age', async () => {
    await using run = await start(kind, { max_age: '5s' });
    await run.publish(() => 't/bad', numbered('bad', 40));
    await run.pass(20);
    const { stats, state } = run.bridge;
    expect([stats.refused + stats.tooOld, state.kind]).toEqual([40, 'connected']);
  });
});

it.each(Object.keys(SINKS))('%s: valid messages pass invalid ones of the same topic', async (kind) => {
  await using run = await start(kind);
  await run.publish(() => 't/a', numbered('bad', 30));
  await run.publish(() => 't/a', numbered('good', 10));
  await run.pass(10);
  expect([run.target.accepted, run.bridge.stats.refused]).toEqual([numbered('good', 10), 30]);
});

it('A webhook that rejects everything keeps its queue although an outage interrupts each batch', async () => {
  let requests = 0;
  let isBroken = true;
  using check = jest.spyOn(WebhookSink.prototype, 'check');
  check.mockResolvedValue([]);
  using send = jest.spyOn(HttpPost.prototype, 'send');
  send.mockImplementation(async () => {
    const failure = ++requests % 15 === 0 ? 503 : 404;
    return { status: isBroken ? failure : 200, text: '', retryAfter: undefined };
  });
  await using two = await TwoBrokers.start();
  const url = 'http://target';
  const createSink = () => new WebhookSink({ url, batch: 25, concurrency: 1, headers: {} }, two.clock);
  const { stats } = await two.startBridge({ url: [url], out: ['t/#'] }, { createSink });
  await Promise.all(numbered('', 120).map((payload) => two.edge.broker.publish({ topicName: 't/a', payload, qos: 1 })));
  for (let step = 0; step < 40; step++) await two.advance(1000);
  const { refused } = stats;
  expect(refused).toBeLessThanOrEqual(20);
  isBroken = false;
  for (let step = 0; step < 15; step++) await two.advance(1000);
  expect(stats).toMatchObject({ refused, sent: 120 - refused });
});

it('Other topics pass many messages on which the remote broker closes the connection', async () => {
  await using two = await TwoBrokers.start();
  const there = await two.cloud.connect({ keepAlive: 0 });
  await there.subscribe('t/#');
  const dial = async () => {
    const line = two.cloud.openStream();
    const write = line.write.bind(line);
    line.write = (bytes: Buffer) => (bytes.includes('bad') ? !line.destroy() : write(bytes));
    return line;
  };
  await two.startBridge({ out: ['t/#'] }, { dial });
  for (const payload of [...numbered('bad', 30), ...numbered('good', 10)])
    await two.edge.broker.publish({ topicName: `t/${payload[0]}`, payload, qos: 1 });
  for (let step = 0; step < 30; step++) await two.advance(10_000);
  expect(texts(there)).toEqual(numbered('good', 10));
  expect(two.bridge.stats.refused).toBeGreaterThan(0);
});

it('Other topics of a stream pass megabytes of invalid messages', async () => {
  await using run = await start('PostgreSQL');
  await run.publish(() => 't/bad', numbered('bad'.padEnd(100_000), 45));
  await run.publish(() => 't/good', ['good']);
  await run.pass(2);
  expect([run.target.accepted, run.bridge.stats.refused]).toEqual([['good'], 45]);
});

describe.each([undefined, 'denied t/bad/#', 'all t/#'])('MQTT, with the stream %s:', (stream) => {
  /** Two and a half of the largest windows. */
  const denied = numbered('bad', 160).map((label) => label.padEnd(256 * 1024));

  it('other topics pass more denied messages than the largest window holds, and arrive once', async () => {
    await using run = await start('MQTT', {}, stream);
    await run.publish((n) => `t/bad/${n % 3}`, denied);
    await run.publish((n) => `t/bad/other/${n}`, numbered('bad', 5));
    await run.pass(6);
    expect(run.bridge.state.kind).toBe('held');
    await run.publish(() => 't/alarm', ['hot', 'hotter']);
    await run.pass(2);
    expect(run.target.accepted[0]).toBe('hot');
    await run.pass(12);
    await run.publish(() => 't/alarm', ['hot']);
    await run.pass(2);
    expect([run.target.accepted, run.bridge.stats.refused]).toEqual([['hot', 'hotter', 'hot'], 165]);
  });

  it('a topic that is allowed again keeps its order', async () => {
    await using run = await start('MQTT', {}, stream);
    run.target.deniesAlarms = true;
    await run.publish(() => 't/bad/0', denied.slice(0, 30));
    await run.publish(() => 't/alarm', ['first']);
    await run.publish(() => 't/bad/0', denied);
    await run.publish(() => 't/alarm', ['second']);
    await run.pass(8);
    run.target.deniesAlarms = false;
    await run.publish(() => 't/alarm', ['third']);
    await run.pass(40);
    expect(run.target.accepted).toEqual(['first', 'second', 'third']);
  });

  it('a target that rejects everything keeps more messages than the largest window holds', async () => {
    await using run = await start('MQTT', {}, stream);
    run.target.isBroken = true;
    await run.publish((n) => `t/bad/${n % 3}`, denied);
    await run.publish((n) => `t/alarm/${n}`, numbered('hot', 3));
    await run.pass(12);
    expect([run.bridge.state.kind, run.bridge.stats.refused]).toEqual(['held', 20]);
    run.target.isBroken = false;
    run.bridge.retryNow();
    await run.pass(20);
    expect(run.target.accepted).toEqual(numbered('hot', 3));
  });
});

it('The look-ahead sends no message before an earlier one that it has passed', async () => {
  const history = {};
  const queued = ['held', 'other', 'held'].map((topicName, offset) => ({ topicName, position: `0-${offset}` }));
  const held = new Set(['held']);
  const copies: string[] = [];
  const lookAhead = new LookAhead({
    history,
    isStuck: () => true,
    isCandidate: (topicName) => !held.has(topicName),
    endHold: () => {},
    async *unsent(offsets) {
      for (const [offset, message] of [...queued.entries()].slice(offsets.get('0'))) {
        offsets.set('0', offset);
        yield { ...message, sendCopy: () => copies.push(message.position) > 0 };
      }
    },
  });
  lookAhead.tryNext();
  await nextTurn(systemClock);
  held.clear(); // its messages have expired
  lookAhead.onRejected();
  await nextTurn(systemClock);
  expect(copies).toEqual(['0-1']);
});

it.each([
  [['t/#'], '"-t/bad/#"'],
  [['t/bad/#'], '"-t/bad/1"'],
])('A remote broker that closes the connection gets a route that excludes the topic from %j', async (out, route) => {
  await using two = await TwoBrokers.start({ edge: { engine: { streams: ['denied t/bad/#'] } } });
  const bridge = await two.startBridge(
    { out },
    { dial: new LimitedService(({ topic }) => topic.includes('bad')).dial },
  );
  await two.edge.broker.publish({ topicName: 't/bad/1', payload: 'denied', qos: 0 });
  for (let second = 0; second < 6; second++) await two.advance(1000);
  expect(bridge.delay).toContain(
    `A message on t/bad/1 was in flight: if the remote broker denies it, put ${route} first`,
  );
});
