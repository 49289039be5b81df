// What happens to messages while they wait in a bridge to a webhook.

import { expect, it } from '@jest/globals';
import type { TestBrokerOptions } from '@robustmq/mqtt-broker/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { createPrng } from '@robustmq/stdx/prng';
import { prepareQueues } from '../src/index.js';
import { WebhookSink } from '../src/webhook/webhook-sink.js';
import { TwoBrokers, taken } from './two-brokers.js';

const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, n) => `${prefix} ${n}`);

async function start(edge: TestBrokerOptions = { engine: { streams: ['refused $refused/#'] } }) {
  const two = await TwoBrokers.start({ edge });
  const service = { statusOf: (_payload: string): number => 200, delayMs: 0, requests: 0, accepted: [] as string[] };
  const response = (status: number) => ({ status, text: '', retryAfter: undefined });
  const post: ConstructorParameters<typeof WebhookSink>[2] = {
    head: async () => response(200),
    close: () => {},
    send: async ({ body }, signal) => {
      const payload = [...body()].join('').trimEnd();
      const status = service.statusOf(payload);
      service.requests++;
      if (status === 200) service.accepted.push(payload);
      if (service.delayMs > 0) await pause(two.clock, service.delayMs, signal);
      return response(status);
    },
  };
  const url = 'http://target';
  const createSink = () => new WebhookSink({ url, batch: 1, concurrency: 16, headers: {} }, two.clock, post);
  const bridge = await two.startBridge({ url: [url], out: ['t/#'] }, { createSink });
  const publish = async (topic: string, payloads: readonly string[], messageExpiryInterval?: number) => {
    const topicOf = (n: number) => `t/${topic.replace('+', String(n))}`;
    await Promise.all(
      payloads.map((payload, n) =>
        two.edge.broker.publish({ topicName: topicOf(n), payload, qos: 1, messageExpiryInterval }),
      ),
    );
    await two.idle();
  };
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) await two.advance(1000);
  };
  const deadLetters = async () => {
    const reader = await two.edge.connect();
    await reader.subscribe('$replay/earliest/$refused/#');
    await two.idle();
    return taken(reader);
  };
  const close = () => {
    service.delayMs = 0;
    return Promise.all([two[Symbol.asyncDispose](), two.clock.advanceAndSettle(1000)]).then(() => {});
  };
  const restart = async (out: readonly string[]) => {
    await two.bridge.close();
    await two.edge.restart();
    const queues = { configured: { cloud: { url: [url], out } }, removed: [] };
    await prepareQueues(queues, { ...two.queueDeps, logger: nullLogger, prng: createPrng(1) });
    await two.startBridge({ url: [url], out }, { createSink });
  };
  return { two, bridge, restart, service, publish, pass, deadLetters, [Symbol.asyncDispose]: close };
}

it('a busy topic does not delay the others', async () => {
  await using run = await start();
  await run.publish('+', numbered('first', 40));
  run.service.delayMs = 100;
  await run.publish('door', numbered('door', 3000));
  await run.publish('freezer', ['too warm']);
  await run.pass(1);
  expect([run.service.accepted.includes('too warm'), run.bridge.busyTopic]).toEqual([true, undefined]);
});

it('a topic that fills the memory is named', async () => {
  await using run = await start();
  run.service.delayMs = 100;
  await run.publish(
    'camera',
    numbered('picture', 200).map((text) => text.padEnd(100_000)),
  );
  await run.pass(1);
  expect(run.bridge.busyTopic).toBe('t/camera');
  await run.pass(20);
  expect(run.bridge.busyTopic).toBeUndefined();
});

it.each([[[]], [['door t/door']]])(
  'QoS 0 passes a backlog that fills the memory, with the streams %j',
  async (streams) => {
    await using run = await start({ engine: { streams } });
    await run.publish('+', numbered('first', 40));
    run.service.delayMs = 100;
    const backlog = numbered('door', 2000);
    await run.publish(
      'door',
      backlog.map((text) => text.padEnd(10_000)),
    );
    await run.pass(1);
    await run.two.edge.broker.publish({ topicName: 't/freezer', payload: 'too warm', qos: 0 });
    await run.pass(1);
    expect([run.service.accepted.includes('too warm'), run.bridge.busyTopic]).toEqual([true, 't/door']);
    run.service.delayMs = 0;
    await run.pass(2);
    expect(run.service.accepted.filter((text) => text.startsWith('door'))).toEqual(backlog);
  },
);

it('a service in an outage is not asked for every topic of a large backlog', async () => {
  await using run = await start();
  run.service.statusOf = () => 503;
  await run.publish('+', numbered('reading', 2000));
  await run.pass(2);
  expect(run.service.requests).toBeLessThan(1100);
  run.service.statusOf = () => 200;
  await run.pass(12);
  expect(run.service.accepted).toHaveLength(2000);
});

it.each([
  ['an outage', 503, 0],
  ['a rate limit', 429, 0],
  ['a hold', 400, 20],
])('messages that expire during %s are recorded, and not sent', async (_, status, refused) => {
  const discards: [string, string, number][] = [];
  await using run = await start({
    hooks: { onDiscard: ({ queue, cause, messages }) => void discards.push([queue, cause, messages]) },
  });
  run.service.statusOf = () => status;
  await run.publish('door', numbered('open', 30), 3);
  await run.publish('door', ['lasting']);
  await run.pass(5);
  expect(run.bridge.state.kind).not.toBe('connected');
  run.service.statusOf = () => 200;
  await run.pass(40);
  expect([run.service.accepted, run.bridge.stats.expired]).toEqual([['lasting'], 30 - refused]);
  expect(new Set(discards.map(([queue, cause]) => `${queue} ${cause}`))).toEqual(new Set(['$bridge/cloud expired']));
  expect(discards.reduce((sum, [, , messages]) => sum + messages, 0)).toBe(30 - refused);
});

it('a message expires on time although it has waited in the paused connection', async () => {
  await using run = await start();
  run.service.statusOf = () => 503;
  await run.publish(
    'camera',
    numbered('picture', 17).map((text) => text.padEnd(1_000_000)),
  );
  await run.pass(1);
  await run.publish('door', ['open'], 20);
  await run.pass(25);
  run.service.statusOf = () => 200;
  await run.pass(15);
  expect([run.service.accepted, run.bridge.stats.expired]).toEqual([numbered('picture', 17), 1]);
});

it('a message with an expiry interval of 0 gets its first attempt', async () => {
  await using run = await start();
  await run.publish('door', ['now or never'], 0);
  expect(run.service.accepted).toEqual(['now or never']);
});

it('dead letters outlive their messages, which are resent only on request', async () => {
  await using run = await start();
  const resend = async (includeExpired: boolean) => {
    const { letters, expired } = await run.bridge.resendDeadLetters({ includeExpired });
    await run.pass(4);
    return { letters, expired, accepted: run.service.accepted.splice(0) };
  };
  run.service.statusOf = () => 400;
  await run.publish('door', ['short'], 2);
  await run.publish('door', ['long'], 600);
  await run.pass(5);
  expect((await run.deadLetters()).map(({ payload }) => String(payload))).toEqual(['short', 'long']);
  expect(await resend(true)).toEqual({ letters: 2, expired: 0, accepted: [] });
  run.service.statusOf = () => 200;
  expect(await resend(false)).toEqual({ letters: 1, expired: 1, accepted: ['long'] });
  expect(await resend(false)).toEqual({ letters: 0, expired: 1, accepted: [] });
  expect((await run.deadLetters()).at(-1)?.properties?.userProperties).toContainEqual(['reason', 'status 400']);
  expect(await resend(true)).toEqual({ letters: 1, expired: 0, accepted: ['short'] });
  expect(run.bridge.stats.expired).toBe(0);
});

it.each([[[]], [['all t/#']]])('with the streams %j, graceful restarts repeat no answered call', async (streams) => {
  await using run = await start({ engine: { streams } });
  run.service.statusOf = (payload) => (payload.startsWith('busy') ? 503 : 200);
  await run.publish('busy', numbered('busy', 30));
  await run.publish('order/+', numbered('order', 100));
  await run.pass(2);
  await run.restart(['t/#']);
  await run.pass(2);
  run.service.statusOf = () => 200;
  await run.restart(['t/#']);
  await run.pass(2);
  expect(run.service.accepted).toEqual([...numbered('order', 100), ...numbered('busy', 30)]);
});

it.each([
  [[], ['t/other']],
  [[], ['t/busy', 't/other']],
  [['all t/#'], ['t/other']],
  [['all t/#'], ['t/busy', 't/other']],
  [['all t/#'], ['#']],
])('with the streams %j, a restart with the routes %j delivers the waiting calls in order', async (streams, out) => {
  await using run = await start({ engine: { streams } });
  run.service.statusOf = (payload) => (payload.startsWith('busy') ? 503 : 200);
  await run.publish('busy', numbered('busy', 30));
  await run.publish('order/+', numbered('order', 100));
  await run.pass(2);
  run.service.statusOf = () => 200;
  await run.restart(out);
  await run.publish('other', ['new']);
  await run.pass(5);
  const distinct = [...new Set(run.service.accepted)];
  expect(distinct.filter((one) => one.startsWith('busy'))).toEqual(numbered('busy', 30));
  expect(distinct).toHaveLength(131);
});
