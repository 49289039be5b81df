// Operators read queues, streams and watched topics without changing them.

import { describe, expect, it } from '@jest/globals';
import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { QoS } from '../../src/index.js';
import type { QueuePosition } from '../../src/operations/admin/queue-queries.js';
import type { StreamQuery } from '../../src/publishing/streams/stream-queries.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const SESSION = { clientId: 'app', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
const LIMITS = { limit: 100, payloadBytesMax: 1024 };
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, n) => from + n);

async function publish(broker: TestBroker, topicName: string, payloads: readonly unknown[], more: { qos?: QoS } = {}) {
  const bytes = payloads.map((one) => (Buffer.isBuffer(one) ? one : Buffer.from(String(one))));
  await Promise.all(bytes.map((payload) => broker.broker.publish({ topicName, payload, qos: 1, ...more })));
  await broker.idle();
}

async function queueOf({ running: broker }: TestBroker, limit = 100): Promise<string[]> {
  const found: string[] = [];
  let from: QueuePosition | undefined;
  do {
    const page = await broker.admin.queue('app', { ...LIMITS, limit, from });
    for (const { state, topicName, payload, qos } of page?.messages ?? [])
      found.push(`${state} ${topicName} ${payload} ${qos}`);
    from = page?.next;
  } while (from !== undefined);
  return found;
}

const received = (client: TestClient) =>
  client.take().flatMap((one) => (one.type === 'publish' ? `${one.topicName} ${one.payload} ${one.qos}` : []));

describe('The queue of a session', () => {
  it('lists exactly what the client receives next, in any page size, also after a restart', async () => {
    await using broker = await TestBroker.start({ engine: { streams: ['logs logs/#', 'events events/#'] } });
    const other = await broker.connect({ ...SESSION, clientId: 'other' });
    await other.subscribe('#', { qos: 1 });
    const client = await broker.connect(SESSION);
    await client.subscribe(['a/+', 'a/#', 'logs/#', 'gone', '$replay/earliest/events/1'], { qos: 1 });
    await publish(broker, 'a/1', ['unacknowledged']);
    client.disconnect();
    await broker.idle();
    await publish(broker, 'logs/1', ['not queued'], { qos: 0 });
    await publish(broker, 'logs/1', ['log']);
    other.publish({ topicName: 'a/1', payload: 'expires', qos: 1, properties: { messageExpiryInterval: 1 } });
    await broker.idle();
    await publish(broker, 'a/2', ['first', 'second'], { qos: 2 });
    await publish(broker, 'b', numbers(0, 300));
    await publish(broker, 'a/3', ['last']);
    await publish(broker, 'events/1', ['replayed'], { qos: 0 });
    await publish(broker, 'events/2', ['not replayed']);
    await broker.advance('2s');
    const queued = ['a/2 first 1', 'a/2 second 1', 'a/3 last 1', 'logs/1 log 1', 'events/1 replayed 0'];
    const expected = ['inflight a/1 unacknowledged 1', ...queued.map((one) => `queued ${one}`)];
    for (const limit of [1, 2, 100]) expect(await queueOf(broker, limit)).toEqual(expected);
    await broker.restart();
    const listed = (await queueOf(broker)).map((one) => one.replace(/^\w+ /, ''));
    expect(listed).toEqual(['a/1 unacknowledged 1', ...queued]);
    const resumed = await broker.connect(SESSION);
    await broker.advance('1s');
    expect(received(resumed).sort()).toEqual(listed.sort());
  });

  it('omits acknowledged messages and those that the access rules deny', async () => {
    const rules = ['deny subscribe a/secret', 'allow all #'];
    await using broker = await TestBroker.start({ auth: { acl: { rules } } });
    const client = await broker.connect({ ...SESSION, properties: { ...SESSION.properties, receiveMaximum: 2 } });
    await client.subscribe('a/#', { qos: 1 });
    await publish(broker, 'a/1', [0, 1, 2, 3]);
    await publish(broker, 'a/secret', [4]);
    client.puback((await client.receive('publish')).packetId);
    await broker.idle();
    expect(await queueOf(broker)).toEqual(['inflight a/1 1 1', 'inflight a/1 2 1', 'queued a/1 3 1']);
  });

  it('lists the memory queue of a clean session, and counts its in-flight messages', async () => {
    await using broker = await TestBroker.start();
    const client = await broker.connect({ clientId: 'app', properties: { receiveMaximum: 1 } });
    await client.subscribe('a', { qos: 1 });
    await publish(broker, 'a', [0, 1, 2]);
    expect(await queueOf(broker, 1)).toEqual(['queued a 1 1', 'queued a 2 1']);
    expect(await broker.running.admin.queue('app', LIMITS)).toMatchObject({ unlistedInflight: 1 });
    expect(await broker.running.admin.queue('unknown', LIMITS)).toBeUndefined();
  });
});

async function offsetsOf({ running: broker }: TestBroker, query: Partial<StreamQuery>): Promise<number[]> {
  const found: number[] = [];
  let { from } = query;
  do {
    const page = await broker.admin.streams.messages({ ...LIMITS, name: 'logs', order: 'asc', ...query, from });
    found.push(...(page?.messages ?? []).map(({ offset }) => offset));
    from = page?.next === undefined ? undefined : { offset: page.next };
  } while (from !== undefined);
  return found;
}

const logsShard = async ({ storage }: TestBroker) => (await storage.listShards('mqtt/default/streams/'))[0] as ShardId;

const GAP = 1.8e15;

/** Moves the records from this offset on far up, as if the stream had been restored there. */
function addGap(storage: ShardStorage, id: ShardId, at: number): void {
  const [describeShard, read] = [storage.describeShard.bind(storage), storage.read.bind(storage)];
  const up = (offset: number) => (offset >= at ? offset + GAP : offset) as Offset;
  storage.describeShard = async (shard) => {
    const found = await describeShard(shard);
    return shard === id ? { ...found, end: up(found.end) } : found;
  };
  storage.read = async (shard, options) => {
    if (shard !== id) return await read(shard, options);
    const wanted = options?.from ?? 0;
    const from = wanted < at ? wanted : Math.max(at, wanted - GAP);
    const { records, next, end } = await read(shard, { ...options, from });
    return { records: records.map((one) => ({ ...one, offset: up(one.offset) })), next: up(next), end: up(end) };
  };
}

describe('The messages of a stream', () => {
  const start = () => TestBroker.start({ engine: { streams: ['logs keep=1h logs/#'] } });

  it('are paged in both orders, from a time or an offset, and by topic', async () => {
    await using broker = await start();
    await publish(broker, 'logs/a', numbers(0, 600));
    await broker.advance('1s');
    const timestampMs = broker.clock.wallTime();
    await publish(broker, 'logs/b', numbers(600, 603));
    await broker.advance('1s');
    await publish(broker, 'logs/a', [603]);
    expect(await offsetsOf(broker, {})).toEqual(numbers(0, 604));
    expect(await offsetsOf(broker, { order: 'desc', limit: 7 })).toEqual(numbers(0, 604).reverse());
    expect(await offsetsOf(broker, { from: { timestampMs } })).toEqual([600, 601, 602, 603]);
    expect(await offsetsOf(broker, { order: 'desc', from: { timestampMs } })).toEqual(numbers(0, 603).reverse());
    expect(await offsetsOf(broker, { order: 'desc', from: { offset: 2 } })).toEqual([2, 1, 0]);
    expect(await offsetsOf(broker, { order: 'desc', topicFilter: '+/b' })).toEqual([602, 601, 600]);
    expect(await offsetsOf(broker, { from: { offset: 9999 } })).toEqual([]);
    await broker.storage.trim(await logsShard(broker), 602 as Offset);
    expect(await offsetsOf(broker, { from: { offset: 5 } })).toEqual([602, 603]);
    expect(await offsetsOf(broker, { order: 'desc' })).toEqual([603, 602]);
  });

  it('are paged and counted across the offset gap of a restore [alone: replaces the storage methods]', async () => {
    await using broker = await start();
    await publish(broker, 'logs/a', numbers(0, 302));
    addGap(broker.storage, await logsShard(broker), 300);
    const all = [...numbers(0, 300), GAP + 300, GAP + 301];
    expect(await offsetsOf(broker, {})).toEqual(all);
    expect(await offsetsOf(broker, { order: 'desc' })).toEqual(all.reverse());
    expect(await broker.running.admin.streams.list()).toMatchObject([{ messages: 302, isSizeExact: true }]);
  });

  it('are truncated, and a page is bounded in bytes', async () => {
    await using broker = await start();
    await publish(broker, 'logs/a', Array(8).fill(Buffer.alloc(200_000, 0xff)));
    const query = { name: 'logs', order: 'desc', limit: 100, payloadBytesMax: 100_000 } as const;
    const page = await broker.running.admin.streams.messages(query);
    const sizes = page?.messages.map(({ payload, payloadBytes }) => [payload.length, payloadBytes]);
    expect(sizes).toEqual(Array(3).fill([100_000, 200_000]));
    expect(await offsetsOf(broker, query)).toEqual(numbers(0, 8).reverse());
    const [{ bytes = 0, isSizeExact } = {}] = await broker.running.admin.streams.list();
    expect([Math.round(bytes / 1000), isSizeExact]).toEqual([1600, false]);
  });

  it('stay readable after the stream is renamed [alone: the peers keep their streams]', async () => {
    await using broker = await start();
    await publish(broker, 'logs/a', [0, 1]);
    void broker.broker.streams.set(['journal logs/#']);
    for (let step = 0; step < 5; step++) await broker.advance('1s');
    expect(await broker.running.admin.streams.list()).toMatchObject([
      { name: 'journal', state: 'active', messages: 0, bytes: 0 },
      { name: 'logs', state: 'former', messages: 2, retentionMs: 3_600_000, isSizeExact: true },
    ]);
    expect(await offsetsOf(broker, {})).toEqual([0, 1]);
  });
});

it('Watched topics are listed with their limits [alone: the oldest broker watches]', async () => {
  await using broker = await TestBroker.start({ engine: { watch: ['cellar/# silent=10m', '#'] } });
  await broker.advance('2s');
  for (const topic of ['cellar/Freezer', 'door', 'garden']) await publish(broker, topic, [1]);
  const { silence } = broker.running.admin;
  await silence.forget('garden');
  expect(silence.watched({ search: 'freezer', limit: 10 })).toMatchObject({
    topics: [{ topic: 'cellar/Freezer', state: 'watched', limitMs: 600_000, limitSource: 'configured' }],
  });
  expect(silence.watched({ topicFilter: '+', after: 'cellar/Freezer', limit: 1 })).toMatchObject({
    topics: [{ topic: 'door', state: 'learning' }],
    total: 2,
  });
  expect(silence.watched({ state: 'forgotten', limit: 10 })?.topics).toEqual([{ topic: 'garden', state: 'forgotten' }]);
});
