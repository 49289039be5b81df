import { expect, it, jest } from '@jest/globals';
import type { Sink } from '../src/index.js';
import { TwoBrokers, texts } from './two-brokers.js';

const streamOf = (retentionBytes: number) => [{ name: 'refused', topicFilter: '$refused/#', retentionBytes }];

const sink: Sink = {
  batchMax: 10,
  write: (batch, { storeRejected }) =>
    storeRejected(new Map(batch.map((_, index) => [index, { why: 'invalid', isInvalid: true }]))),
  close: async () => {},
};

it.each(['postgres://db', 'mqtt://cloud'])('a bridge to %s waits instead of evicting a dead letter', async (url) => {
  const authorizer = { mayPublish: () => 'deny' as const, maySubscribe: () => 'allow' as const };
  await using two = await TwoBrokers.start({
    edge: { engine: { streams: streamOf(10_000) } },
    cloud: { hooks: { authorizer } },
  });
  const settings = { url: [url], out: ['t/#'], table: 'readings', columns: { n: '1' } };
  const bridge = await two.startBridge(settings, { createSink: () => sink });
  const payloads = Array.from({ length: 12 }, (_, n) => `reading ${n}`.padEnd(1000));
  for (const payload of payloads) {
    await two.edge.broker.publish({ topicName: 't/a', payload, qos: 1 });
    await two.idle();
  }
  expect(bridge.state).toMatchObject({ why: expect.stringContaining('streams.refused.max_size') });
  expect(bridge.stats.refused).toBe(7);
  await two.edge.broker.streams.set(streamOf(0));
  for (let step = 0; step < 6; step++) await two.advance(2000);
  const reader = await two.edge.connect();
  await reader.subscribe('$replay/earliest/$refused/#');
  await two.idle();
  expect([bridge.state.kind, texts(reader)]).toEqual(['connected', payloads]);
});

it('a resend needs no space for the expired dead letters before and after those that it sends', async () => {
  await using two = await TwoBrokers.start({ edge: { engine: { streams: streamOf(10_000) } } });
  let accepted: string[] | undefined;
  const write: Sink['write'] = async (batch, work) =>
    accepted ? void accepted.push(...batch.map(({ payload }) => String(payload).trim())) : sink.write(batch, work);
  const bridge = await two.startBridge(
    { url: ['http://erp'], out: ['t/#'] },
    { createSink: () => ({ ...sink, write }) },
  );
  const resend = async (includeExpired: boolean) => {
    accepted = [];
    const { expired } = await bridge.resendDeadLetters({ includeExpired });
    for (let step = 0; step < 6; step++) await two.advance(1000);
    return [bridge.state.kind, expired, accepted.sort()];
  };
  for (const [label, messageExpiryInterval] of Object.entries({ a: 3, b: 3, c: 3, live: 600, d: 3, e: 3 })) {
    await two.edge.broker.publish({ topicName: 't/a', payload: label.padEnd(1000), qos: 1, messageExpiryInterval });
    await two.idle();
  }
  await two.advance(5000);
  expect(await resend(false)).toEqual(['connected', 5, ['live']]);
  expect(await resend(false)).toEqual(['connected', 5, []]);
  expect(await resend(true)).toEqual(['connected', 0, ['a', 'b', 'c', 'd', 'e']]);
  expect(await resend(true)).toEqual(['connected', 0, []]);
});

it('expired dead letters are counted once, although the stream also has those of another bridge', async () => {
  await using two = await TwoBrokers.start({ edge: { engine: { streams: streamOf(0) } } });
  let accepts = false;
  const write: Sink['write'] = async (batch, work) => (accepts ? undefined : sink.write(batch, work));
  const bridge = await two.startBridge(
    { url: ['http://erp'], out: ['t/#'] },
    { createSink: () => ({ ...sink, write }) },
  );
  const expiries = { 't/a': 3, 't/b': 3, '$refused/other/t/a': 600, 't/live': 600 };
  for (const [topicName, messageExpiryInterval] of Object.entries(expiries)) {
    await two.edge.broker.publish({ topicName, payload: 'reading', qos: 1, messageExpiryInterval });
    await two.idle();
  }
  await two.advance(5000);
  accepts = true;
  await bridge.resendDeadLetters();
  for (let step = 0; step < 6; step++) await two.advance(1000);
  const count = async () => (await bridge.countDeadLetters())?.count;
  expect([await count(), await count(), await count()]).toEqual([2, 2, 2]);
});

it('an erased dead letter is not counted, and is not shown as the latest', async () => {
  await using two = await TwoBrokers.start({ edge: { engine: { streams: streamOf(0) } } });
  const bridge = await two.startBridge({ url: ['http://erp'], out: ['t/#'] }, { createSink: () => sink });
  for (const topicName of ['t/other', 't/acme']) {
    await two.edge.broker.publish({ topicName, payload: 'reading', qos: 1 });
    await two.advance(1000);
  }
  expect(await bridge.countDeadLetters()).toMatchObject({ count: 2, latest: { topicName: 't/acme' } });
  await two.edge.broker.admin.deleteMessages('t/acme');
  expect(await bridge.countDeadLetters()).toMatchObject({ count: 1, latest: { topicName: 't/other' } });
});

it('a count of dead letters does not measure the other streams', async () => {
  const streams = [...streamOf(0), { name: 'history', topicFilter: 'history/#' }];
  await using two = await TwoBrokers.start({ edge: { engine: { streams } } });
  const bridge = await two.startBridge({ url: ['http://erp'], out: ['t/#'] }, { createSink: () => sink });
  const describeShard = jest.spyOn(two.edge.storage, 'describeShard');
  expect(await bridge.countDeadLetters()).toMatchObject({ count: 0 });
  expect(new Set(describeShard.mock.calls.map(([id]) => id)).size).toBe(1);
});
