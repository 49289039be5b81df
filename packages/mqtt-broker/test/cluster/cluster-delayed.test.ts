// `$delayed/` in a cluster: any broker accepts a message, and it is published once.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { assert } from '@robustmq/stdx/assert';
import { StorageError } from '@robustmq/storage-adapter';
import { Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(() => cluster.close());

const in5s = { delaySeconds: 5 };

async function subscriber(life: Life, kind: 'live' | 'kept'): Promise<ScriptedClient> {
  const clientId = `${kind}${life.node}`;
  const client = await cluster.connect(life, kind === 'kept' ? durable(clientId) : { clientId });
  client.subscribe('t/+', { qos: 2 });
  await cluster.pass(50);
  return client;
}

it('is accepted by any broker and published once, in order of due time', async () => {
  const readers = await Promise.all([subscriber(a, 'live'), subscriber(b, 'live'), subscriber(c, 'kept')]);
  for (const [i, life] of [a, b, c].entries()) {
    const publisher = await cluster.connect(life, { clientId: `p${i}` });
    for (const qos of [0, 1, 2] as const) publisher.publish('t/x', `${i}${qos}`, { qos, terms: in5s });
    await cluster.pass(100);
    expect(publisher.log).toEqual(['puback 1 0x00', 'pubrec 2 0x00', 'pubcomp 2 0x00']);
  }
  expect([a, b, c].map(({ engine }) => engine.stats.delayedMessages)).toEqual([9, 9, 9]);
  await cluster.pass(4_500);
  expect(readers.map(({ payloads }) => payloads)).toEqual([[], [], []]);
  for (let i = 0; i < 20; i++) await cluster.pass(50);
  const all = ['00', '01', '02', '10', '11', '12', '20', '21', '22'];
  for (const { payloads } of readers) expect([...payloads].sort()).toEqual(all);
  expect([a, b, c].map(({ engine }) => engine.stats.delayedMessages)).toEqual([0, 0, 0]);
  expect([a, b, c].map(({ engine }) => engine.stats.delayedFired)).toEqual([9, 0, 0]);
});

it.each(['before they are due', 'when the first of them has come'])(
  'is delivered once when the publishing broker crashes %s',
  async (when) => {
    const watcher = await cluster.connect(b, {
      clientId: 'watcher',
      onPacket: ({ name }) => {
        if (name === 'publish' && when !== 'before they are due') cluster.kill(a);
      },
    });
    watcher.subscribe('t/+', { qos: 2 });
    const readers = [watcher, await subscriber(b, 'live'), await subscriber(c, 'kept'), await subscriber(c, 'live')];
    const publisher = await cluster.connect(a, { clientId: 'p' });
    const payloads = Array.from({ length: 10 }, (_, n) => `${n}`);
    for (const payload of payloads) publisher.publish('t/x', payload, { qos: 2, terms: in5s });
    await cluster.pass(1_000);
    if (when === 'before they are due') cluster.kill(a);
    for (let i = 0; i < 20; i++) await cluster.pass(500);
    for (const reader of readers) expect([...reader.payloads].sort()).toEqual(payloads);
    expect(b.engine.stats.delayedFired).toBeGreaterThan(0);
  },
);

it('stored in single-broker mode is published too', async () => {
  const alone = new Cluster({}, 'one');
  const one = await alone.start(1);
  const reader = await alone.connect(one, durable('reader'));
  reader.subscribe('t/+', { qos: 2 });
  const publisher = await alone.connect(one, durable('p'));
  const packetId = publisher.publish('t/x', 'x', { qos: 2, terms: in5s });
  await alone.pass(50);
  alone.kill(one);
  alone.mode = 'many';
  const [, other] = [await alone.start(1), await alone.start(2)];
  for (let i = 0; i < 12; i++) await alone.pass(500);
  const again = await alone.connect(other, durable('reader'));
  await alone.pass(50);
  expect([packetId, again.payloads]).toEqual([1, ['x']]);
  await alone.close();
});

it('that is resent to another broker is deduplicated, even if it was published meanwhile', async () => {
  const reader = await subscriber(c, 'kept');
  const first = await cluster.connect(b, durable('p', { acks: 'manual' }));
  const packetId = first.publish('t/x', 'x', { qos: 2, terms: in5s });
  await cluster.pass(50);
  cluster.kill(b);
  for (let i = 0; i < 12; i++) await cluster.pass(500);
  const again = await cluster.connect(c, durable('p'));
  again.publish('t/x', 'x', { qos: 2, packetId, dup: true, terms: in5s });
  for (let i = 0; i < 12; i++) await cluster.pass(500);
  expect([reader.payloads, again.log[0]]).toEqual([['x'], `pubrec ${packetId} 0x00`]);
});

it('is deduplicated even if its broker crashed before it recorded the packet or responded, and a peer has published it', async () => {
  const readers = [await subscriber(a, 'live'), await subscriber(c, 'kept')];
  const first = await cluster.connect(b, durable('p', { acks: 'manual' }));
  const append = b.storage.append.bind(b.storage);
  b.storage.append = (shard, ...given) =>
    shard.includes('session-log') ? new Promise(() => {}) : append(shard, ...given);
  const packetId = first.publish('t/x', 'x', { qos: 2, terms: in5s });
  for (let i = 0; i < 12; i++) await cluster.pass(500);
  expect([first.log, ...readers.map(({ payloads }) => payloads)]).toEqual([[], ['x'], ['x']]);
  expect(await marks()).toBe(1);
  cluster.kill(b);
  const again = await cluster.connect(c, durable('p'));
  again.publish('t/x', 'x', { qos: 2, packetId, dup: true, terms: in5s });
  await cluster.pass(100);
  again.publish('t/x', 'y', { qos: 2, packetId, terms: in5s });
  for (let i = 0; i < 20; i++) await cluster.pass(500);
  for (const { payloads } of readers) expect(payloads).toEqual(['x', 'y']);
  expect(await marks()).toBe(0);
});

it('is deduplicated when resent after its broker could not determine whether it was stored', async () => {
  const readers = [await subscriber(a, 'live'), await subscriber(c, 'kept')];
  const first = await cluster.connect(b, durable('p', { acks: 'manual' }));
  const { append, describeShard } = b.storage;
  b.storage.append = async (...given: Parameters<typeof append>) => {
    await append.apply(b.storage, given);
    Object.assign(b.storage, { append });
    throw new StorageError('UNKNOWN_OUTCOME', 'failure injected by a test');
  };
  b.storage.describeShard = async () => {
    Object.assign(b.storage, { describeShard });
    throw new StorageError('FAILED', 'failure injected by a test');
  };
  const packetId = first.publish('t/x', 'x', { qos: 2, terms: in5s });
  for (let i = 0; i < 12; i++) await cluster.pass(500);
  expect([first.state, first.log]).toEqual(['closed', []]); // PUBREC would free the packet id
  cluster.kill(b);
  const again = await cluster.connect(c, durable('p'));
  again.publish('t/x', 'x', { qos: 2, packetId, dup: true, terms: in5s });
  for (let i = 0; i < 12; i++) await cluster.pass(500);
  expect([again.log[0], ...readers.map(({ payloads }) => payloads)]).toEqual([`pubrec ${packetId} 0x00`, ['x'], ['x']]);
});

it('with an unknown append outcome is not reported as lost, and such messages are tracked up to the queue limit', async () => {
  await cluster.close();
  [cluster, a, b, c] = await threeBrokers({ delayedMessagesMax: 2 });
  const { append } = b.storage;
  let failure: 'UNKNOWN_OUTCOME' | 'DISK_FULL' = 'UNKNOWN_OUTCOME';
  b.storage.append = async (...given: Parameters<typeof append>) => {
    if (given[0].endsWith('/delayed')) throw new StorageError(failure, 'failure injected by a test');
    return append.apply(b.storage, given);
  };
  b.storage.describeShard = async () => {
    throw new StorageError('FAILED', 'failure injected by a test');
  };
  const said = (text: string) => cluster.logged.filter((line) => line.includes(text)).length;
  for (const [before, clientId] of ['p', 'q', 'r'].entries()) {
    expect(said('the oldest is dropped')).toBe(0);
    expect(said('it is unknown whether a delayed message was stored: its client must send it again')).toBe(before);
    const publisher = await cluster.connect(b, durable(clientId));
    publisher.publish('t/x', 'x', { qos: 2, terms: in5s });
    await cluster.pass(100);
  }
  expect(said('the oldest is dropped')).toBe(1);
  failure = 'DISK_FULL';
  const publisher = await cluster.connect(b, { clientId: 's' });
  publisher.publish('t/x', 'x', { qos: 0, terms: in5s });
  await cluster.pass(100);
  expect(cluster.logged.at(-1)).toMatch(/a delayed message was not stored$/);
});

/** Counts the message records in the shard, including removed messages but not their tombstones. */
async function marks(): Promise<number> {
  const [id] = await a.storage.listShards('mqtt/default/delayed');
  assert(id, 'there is a shard of delayed messages');
  const { logStart: from } = await a.storage.describeShard(id);
  const { records } = await a.storage.read(id, { from, maxRecords: 100, maxBytes: 10_000 });
  return records.filter(({ payload }) => payload.length > 0).length;
}
