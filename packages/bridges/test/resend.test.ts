import { describe, expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { INBOUND_REASON_PREFIX } from '../src/contract/dead-letter-format.js';
import { prepareQueues, type Sink, type SinkMessage } from '../src/index.js';
import { TwoBrokers, taken, texts } from './two-brokers.js';

const edge = { engine: { streams: ['refused $refused/#'] } };
const NONE = { letters: 0, unrouted: 0, expired: 0, hasMore: false };

async function resend(two: TwoBrokers) {
  const count = await two.bridge.resendDeadLetters();
  two.bridge.retryNow();
  for (let second = 0; second < 4; second++) await two.advance(1000);
  return count;
}

describe('dead letters of a sink', () => {
  const start = async () => {
    const two = await TwoBrokers.start({ edge });
    const target = { accepted: [] as SinkMessage[], refuses: (payload: string): boolean => payload !== 'good' };
    const sink: Sink = {
      batchMax: 100,
      write: async (batch, { storeRejected }) => {
        const isRefused = ({ payload }: SinkMessage) => target.refuses(String(payload));
        await storeRejected(
          new Map(batch.flatMap((one, at) => (isRefused(one) ? [[at, { why: 'no' }] as const] : []))),
        );
        target.accepted.push(...batch.filter((one) => !isRefused(one)));
      },
      close: async () => {},
    };
    await two.startBridge({ url: ['http://erp'], out: [`a/+ -> b/\${1}`] }, { createSink: () => sink });
    const publish = async (payload: string, properties = {}) => {
      await two.edge.broker.publish({ topicName: 'a/1', payload, qos: 1, properties });
      await two.idle();
    };
    const change = async (name: string, out: readonly string[]) => {
      await two.bridge.close();
      const settings = { url: ['http://erp'], out };
      const queues = { configured: { [name]: settings }, removed: name === 'cloud' ? [] : ['cloud'] };
      await prepareQueues(queues, { ...two.queueDeps, logger: nullLogger, prng: createPrng(1) });
      await two.startBridge({ name, ...settings }, { createSink: () => sink });
    };
    return { two, target, publish, change };
  };

  it('are resent once, as they were published, and to no local subscriber', async () => {
    const { two, target, publish } = await start();
    await using _ = two;
    const publishedAtMs = two.clock.wallTime();
    const properties = { userProperties: [['reason', 'of the publisher']] };
    await publish('bad', properties);
    await two.advance(5000);
    const local = await two.edge.connect();
    await local.subscribe('#', { qos: 1 });
    await local.subscribe('$refused/#', { qos: 1 });
    target.refuses = () => false;
    expect(await resend(two)).toEqual({ ...NONE, letters: 1 });
    expect(await resend(two)).toEqual(NONE);
    expect(target.accepted).toMatchObject([{ topic: 'b/1', source: 'a/1', publishedAtMs, properties }]);
    expect(texts(local)).toEqual([]);
  });

  it('become dead letters again if they are rejected again, without pausing the bridge', async () => {
    const { two, target, publish } = await start();
    await using _ = two;
    for (let n = 0; n < 30; n++) for (const payload of ['bad', 'good']) await publish(payload);
    expect(await resend(two)).toMatchObject({ letters: 30 });
    expect([two.bridge.state.kind, two.bridge.stats.refused]).toEqual(['connected', 60]);
    target.refuses = () => false;
    expect(await resend(two)).toMatchObject({ letters: 30 });
    expect(target.accepted).toHaveLength(60);
  });

  it('remain dead letters while out has no route for them', async () => {
    const { two, target, publish, change } = await start();
    await using _ = two;
    for (const payload of ['bad', 'good']) await publish(payload);
    await change('cloud', ['c/#']);
    await two.edge.broker.publish({ topicName: 'c/1', payload: 'routed', qos: 1 });
    await two.idle();
    target.refuses = () => false;
    expect(await resend(two)).toEqual({ ...NONE, letters: 1, unrouted: 1 });
    await change('cloud', ['a/#']);
    expect(await resend(two)).toEqual({ ...NONE, letters: 1 });
    expect(target.accepted.map(({ payload }) => String(payload))).toEqual(['good', 'routed', 'bad']);
  });

  it('of a renamed bridge are counted, and delivered with its queue', async () => {
    const { two, target, publish, change } = await start();
    await using _ = two;
    await publish('bad');
    await change('office', [`a/+ -> c/\${1}`]);
    expect(await two.records.get('cloud')).toMatchObject({ deadLetters: 1 });
    target.refuses = () => false;
    two.records.assigned.set('cloud', 'office');
    for (let second = 0; second < 6; second++) await two.advance(1000);
    expect(target.accepted).toMatchObject([{ topic: 'c/1', payload: Buffer.from('bad') }]);
    expect(await two.records.get('cloud')).toBeUndefined();
  });

  it('arrive with the queued messages when a paused bridge is retried', async () => {
    const { two, target, publish } = await start();
    await using _ = two;
    const all = Array.from({ length: 25 }, (_, n) => String(n));
    for (const payload of all) await publish(payload);
    expect(two.bridge.state.kind).toBe('held');
    target.refuses = () => false;
    await resend(two);
    expect(target.accepted.map(({ payload }) => String(payload)).sort()).toEqual(all.sort());
  });
});

it('dead letters are resent to a broker after a restart, except those that came from it or have no route', async () => {
  let verdict: 'deny' | 'allow' = 'deny';
  const authorizer = { mayPublish: () => verdict, maySubscribe: () => 'allow' as const };
  await using two = await TwoBrokers.start({ edge, cloud: { hooks: { authorizer } } });
  const there = await two.cloud.connect();
  await there.subscribe('#', { qos: 1 });
  await two.startBridge({ out: [`x/+ -> y/\${1}`], path: false });
  await two.edge.broker.publish({ topicName: 'x/1', payload: 'out', qos: 1 });
  for (const [topic, why] of [
    ['x/2', INBOUND_REASON_PREFIX],
    ['former/1', 'no'],
  ] as const) {
    const properties = { userProperties: [['reason', why] as const] };
    await two.edge.broker.publish({ topicName: `$refused/cloud/${topic}`, payload: topic, qos: 1, properties });
  }
  await two.idle();
  verdict = 'allow';
  two.isLineUp = false;
  two.cut();
  expect(await resend(two)).toEqual({ ...NONE, letters: 1, unrouted: 1 });
  await two.edge.kill();
  two.isLineUp = true;
  await two.advance(60_000);
  expect(taken(there).map(({ topicName, payload }) => [topicName, String(payload)])).toEqual([['y/1', 'out']]);
  expect(await two.bridge.resendDeadLetters()).toEqual({ ...NONE, unrouted: 1 });
});
