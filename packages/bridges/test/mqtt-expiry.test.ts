import { expect, it } from '@jest/globals';
import { TwoBrokers, taken } from './two-brokers.js';

const STREAMS = ['sensors s/#', 'refused $refused/#'];

async function startRejecting() {
  const target = { rejects: true };
  const authorizer = {
    mayPublish: () => (target.rejects ? ('deny' as const) : ('allow' as const)),
    maySubscribe: () => 'allow' as const,
  };
  const two = await TwoBrokers.start({ edge: { engine: { streams: STREAMS } }, cloud: { hooks: { authorizer } } });
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('#', { qos: 1 });
  await two.startBridge({ out: ['s/#'] });
  const publish = (payload: string, messageExpiryInterval: number) =>
    two.edge.broker.publish({ topicName: 's/a', payload, qos: 1, messageExpiryInterval });
  const pass = async (seconds: number) => {
    for (let left = seconds; left > 0; left--) await two.advance(1000);
  };
  const arrived = () =>
    taken(reader).map(({ payload, properties }) => [String(payload), properties?.messageExpiryInterval]);
  return Object.assign(two, { target, publish, pass, arrived });
}

it('a held message keeps ageing, and is recorded when it expires', async () => {
  await using two = await startRejecting();
  for (let n = 0; n < 20; n++) await two.publish(`rejected ${n}`, 1000);
  await two.publish('short', 3);
  await two.publish('long', 100);
  await two.pass(7);
  expect(two.bridge.state.kind).toBe('held');
  two.target.rejects = false;
  await two.pass(20);
  const [only, ...others] = two.arrived();
  expect([only?.[0], others]).toEqual(['long', []]);
  expect(only?.[1]).toBeLessThanOrEqual(93);
  expect([two.bridge.stats.expired, two.edge.broker.stats.messagesDiscarded.expired]).toEqual([1, 1]);
});

it('a message that waits for a rate limit keeps ageing', async () => {
  await using two = await TwoBrokers.start();
  await two.startBridge({ out: ['s/#'], preset: 'aws-iot' });
  for (let n = 0; n < 500; n++)
    await two.edge.broker.publish({ topicName: 's/a', payload: String(n), messageExpiryInterval: 2, qos: 0 });
  for (let second = 0; second < 10; second++) await two.advance(1000);
  expect(two.bridge.stats).toMatchObject({ sent: 200, expired: 300 });
});

it('a dead letter whose message has expired is not resent, and stays one', async () => {
  await using two = await startRejecting();
  await two.publish('short', 3);
  await two.publish('long', 100);
  await two.pass(5);
  two.target.rejects = false;
  await two.bridge.resendDeadLetters();
  await two.pass(10);
  expect(two.arrived().map(([payload]) => payload)).toEqual(['long']);
  await two.bridge.resendDeadLetters({ includeExpired: true });
  await two.pass(10);
  expect(two.arrived()).toEqual([['short', undefined]]);
});

it('a resend stores no expired dead letter again, also between others', async () => {
  await using two = await startRejecting();
  for (let n = 0; n < 3; n++) {
    await two.publish(`long ${n}`, 100);
    await two.publish(`short ${n}`, 3);
  }
  await two.pass(5);
  two.target.rejects = false;
  await two.bridge.resendDeadLetters();
  await two.pass(10);
  expect(two.arrived().map(([payload]) => payload)).toEqual(['long 0', 'long 1', 'long 2']);
  expect(await two.edge.running.admin.streams.list('$refused/#')).toMatchObject([{ logEnd: 6 }]);
  await two.bridge.resendDeadLetters({ includeExpired: true });
  await two.pass(10);
  expect(two.arrived().map(([payload]) => payload)).toEqual(['short 0', 'short 1', 'short 2']);
});

it.each([false, true])(
  'a publisher’s stream-offset is forwarded, but not the bridge’s own (dated: %s)',
  async (dated) => {
    await using two = await TwoBrokers.start({ edge: { engine: { streams: STREAMS } } });
    const reader = await two.cloud.connect();
    await reader.subscribe('#');
    await two.startBridge({ out: ['s/#'], path: false, max_age: dated ? '1h' : undefined });
    const userProperties = [['stream-offset', 'given']] as const;
    await two.edge.broker.publish({ topicName: 's/a', payload: 'plain', qos: 0 });
    await two.edge.broker.publish({ topicName: 's/a', payload: 'marked', properties: { userProperties }, qos: 0 });
    await two.idle();
    const origin = ['bridge-origin', expect.any(String)];
    expect(taken(reader).map(({ properties }) => properties?.userProperties)).toEqual([
      [origin],
      [...userProperties, origin],
    ]);
  },
);
