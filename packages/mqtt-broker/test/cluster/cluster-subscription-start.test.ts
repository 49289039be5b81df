// Where a new subscription starts on a broker whose feed lags.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import { type Cluster, hold, threeBrokers } from '../support/cluster-fixture.js';

const PERSISTENT = { cleanStart: false, expirySeconds: 3600 };
let running: Cluster;

afterEach(() => running.close());

async function start(publisherShards = 1) {
  const [cluster, a, b] = await threeBrokers({ publisherShards });
  running = cluster;
  (await cluster.connect(a, { clientId: 'archive', ...PERSISTENT })).subscribe('#');
  const publisher = await cluster.connect(a, { clientId: 'publisher' });
  const reader = await cluster.connect(b, { clientId: 'reader', ...PERSISTENT });
  return { cluster, a, b, publisher, reader };
}

/** Publishes two values that the reader's broker does not learn of, and makes each request for a log end wait. */
async function stall(answer: (clock: Cluster['clock']) => Promise<void>) {
  const started = await start();
  const { cluster, b, publisher } = started;
  const release = hold(b, 'endsWaitFor');
  for (const value of ['v1', 'v2']) publisher.publish('state', value);
  await cluster.pass(10);
  const describeShard = b.storage.describeShard.bind(b.storage);
  const spy = jest.spyOn(b.storage, 'describeShard');
  spy.mockImplementation((shard) => answer(cluster.clock).then(() => describeShard(shard)));
  const pass = async (seconds: number) => {
    for (let step = 0; step <= 2 * seconds; step++) await cluster.pass(500);
  };
  const recover = async () => {
    spy.mockRestore();
    release();
    await pass(1);
    publisher.publish('state', 'v3');
    await pass(1);
  };
  return { ...started, pass, recover };
}

const unavailable = () => Promise.reject(new StorageError('UNAVAILABLE', 'failure injected by a test'));

it.each([1, 3])('with %i shards, no earlier message arrives, even after a failover', async (shards) => {
  const { cluster, a, b, publisher, reader } = await start(shards);
  hold(b, 'endsWaitFor');
  publisher.publish('state', 'earlier');
  await cluster.pass(10);
  reader.subscribe('state');
  await cluster.pass(10);
  publisher.publish('state', 'later');
  await cluster.pass(10);
  cluster.kill(b);
  const resumed = await cluster.connect(a, { clientId: 'reader', ...PERSISTENT });
  await cluster.pass(1000);
  expect(resumed.payloads).toEqual(['later']);
});

it('the retained message is not followed by the values that it has replaced', async () => {
  const { cluster, b, publisher, reader } = await start();
  const release = hold(b, 'endsWaitFor');
  for (const value of ['v1', 'v2']) publisher.publish('state', value, { retain: true });
  await cluster.pass(10);
  reader.subscribe('state');
  await cluster.pass(10);
  release();
  await cluster.pass(100);
  expect(reader.payloads).toEqual(['v2']);
});

it('a PUBLISH right behind the SUBSCRIBE is received, also if storage does not name the log end', async () => {
  const { cluster, b, reader } = await start();
  jest.spyOn(b.storage, 'describeShard').mockReturnValueOnce(new Promise(() => {}));
  reader.subscribe('state');
  reader.publish('state', 'own');
  await cluster.pass(10);
  // The subscription is stored meanwhile, so the request adds no round trip.
  expect((await cluster.meta.range({ prefix: 'mqtt/default/subs/reader/' })).kvs).toHaveLength(1);
  await cluster.pass(2000);
  expect(reader.payloads).toEqual(['own']);
});

it.each([
  ['fails', unavailable],
  ['hangs', () => new Promise<void>(() => {})],
])('SUBACK waits while storage %s', async (_, answer) => {
  const { reader, pass, recover } = await stall(answer);
  reader.subscribe('state');
  await pass(12);
  expect(reader.log).toEqual([]);
  await recover();
  expect([reader.log, reader.payloads]).toEqual([['suback 1 0x01'], ['v3']]);
});

it('a slow answer counts, although the request has been repeated', async () => {
  const { reader, pass } = await stall((clock) => new Promise((resolve) => clock.setTimer(4_000, resolve)));
  reader.subscribe('state');
  await pass(5);
  expect(reader.log).toEqual(['suback 1 0x01']);
});

it('at the limit, the connection closes without SUBACK, and the session keeps its old filter', async () => {
  let isStalled = false;
  const { cluster, a, reader, publisher, pass, recover } = await stall(async () =>
    isStalled ? unavailable() : undefined,
  );
  reader.subscribe('old');
  await pass(1);
  isStalled = true;
  reader.subscribe('state');
  reader.unsubscribe('old');
  await pass(27);
  expect([reader.log, reader.closedWith]).toEqual([['suback 1 0x01'], 0x83]);
  await recover();
  publisher.publish('old', 'kept');
  const resumed = await cluster.connect(a, { clientId: 'reader', ...PERSISTENT });
  await pass(1);
  expect(resumed.payloads).toEqual(['kept']);
  expect((await cluster.meta.range({ prefix: 'mqtt/default/subs/reader/' })).kvs).toHaveLength(1);
});

it('a session does not move before its subscription has started', async () => {
  const { cluster, a, reader, recover } = await stall(
    (clock) => new Promise((resolve) => clock.setTimer(1_000, resolve)),
  );
  reader.subscribe('state');
  await cluster.pass(10);
  const resumed = await cluster.connect(a, { clientId: 'reader', ...PERSISTENT });
  await recover();
  expect(resumed.payloads).toEqual(['v3']);
});

it('a crash right after SUBACK adds no earlier message', async () => {
  const { cluster, a, b, publisher, reader } = await start();
  hold(b, 'endsWaitFor');
  publisher.publish('state', 'earlier');
  await cluster.pass(10);
  // The log end arrives after the first write of the subscription, and the second write is slow.
  const describeShard = b.storage.describeShard.bind(b.storage);
  const later = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimer(ms, resolve));
  jest.spyOn(b.storage, 'describeShard').mockImplementation((shard) => later(100).then(() => describeShard(shard)));
  reader.subscribe('state');
  await cluster.pass(10);
  const { transact } = b.meta;
  b.meta.transact = (...given) => later(300).then(() => transact(...given));
  while (reader.log.length === 0) await cluster.pass(20);
  cluster.kill(b);
  publisher.publish('state', 'later');
  const resumed = await cluster.connect(a, { clientId: 'reader', ...PERSISTENT });
  await cluster.pass(1000);
  expect([reader.log, resumed.payloads]).toEqual([['suback 1 0x01'], ['later']]);
});

describe('A replay', () => {
  async function lagging() {
    const [cluster, a, b] = await threeBrokers({ streams: ['events events/#'] });
    running = cluster;
    const publisher = await cluster.connect(a, { clientId: 'publisher' });
    const reader = await cluster.connect(b, { clientId: 'reader' });
    const release = hold(b, 'endsWaitFor');
    publisher.publish('events/1', 'earlier');
    await cluster.pass(10);
    return { cluster, b, publisher, reader, release };
  }

  it.each([
    ['latest', () => '$replay/latest/events/#', 0],
    ['Retain Handling 2', () => '$replay/earliest/events/#', 2],
    ['the current time', (nowMs: number) => `$replay/${new Date(nowMs).toISOString()}/events/#`, 0],
  ] as const)('with %s delivers no earlier message', async (_, filterAt, retainHandling) => {
    const { cluster, publisher, reader, release } = await lagging();
    reader.subscribe(filterAt(cluster.clock.wallTime()), { retainHandling });
    await cluster.pass(10);
    release();
    publisher.publish('events/1', 'later');
    await cluster.pass(500);
    expect([reader.log[0], reader.payloads]).toEqual(['suback 1 0x01', ['later']]);
  });

  it('from latest gets a PUBLISH right behind its SUBSCRIBE, also if storage names the log end late', async () => {
    const { cluster, b, reader, release } = await lagging();
    const describeShard = b.storage.describeShard.bind(b.storage);
    const later = () => new Promise<void>((resolve) => cluster.clock.setTimer(300, resolve));
    jest.spyOn(b.storage, 'describeShard').mockImplementation((shard) => later().then(() => describeShard(shard)));
    reader.subscribe('$replay/latest/events/#');
    reader.publish('events/1', 'own');
    for (let step = 0; step < 5; step++) await cluster.pass(100);
    release();
    for (let step = 0; step < 10; step++) await cluster.pass(100);
    expect(reader.payloads).toEqual(['own']);
  });
});
