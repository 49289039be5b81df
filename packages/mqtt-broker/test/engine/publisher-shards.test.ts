// Several message shards, and raising their number while brokers run.

import { afterEach, describe, expect, it } from '@jest/globals';
import { MemoryShardStorage, parseShardId } from '@robustmq/storage-adapter';
import { decodePlan, planKey } from '../../src/cluster/stream-plan.js';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { Cluster, hold, type Life } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import type { ClientOptions, ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let lives: Life[];

afterEach(() => cluster.close());

const first = () => lives[0] as Life;
const last = () => lives.at(-1) as Life;
const disk = () => new MemoryShardStorage({ clock: cluster.clock, shards: cluster.disk });
const describeShard = (name: string) => disk().describeShard(parseShardId(`mqtt/default/${name}`));
const statusOf = ({ engine }: Life) => engine.publisherShards.status();
const active = () => [...new Set(lives.map((life) => statusOf(life).active))];
const stage = async () => decodePlan((await cluster.meta.get(planKey('default')))?.value).raise?.stage;
const byPublisher = (payloads: readonly string[]) => payloads.toSorted((a, b) => a.charCodeAt(0) - b.charCodeAt(0));

async function start(nodes: number, options: EngineOptions = {}): Promise<void> {
  cluster = new Cluster(options, nodes === 1 ? 'one' : 'many');
  lives = [];
  for (let node = 1; node <= nodes; node++) lives.push(await cluster.start(node));
}

async function raise(count: number, on = lives): Promise<void> {
  for (const { engine } of on) void engine.publisherShards.set(count);
  await cluster.pass(200);
}

async function subscriber(options: ClientOptions, filter = 't/#', life = last()): Promise<ScriptedClient> {
  const client = await cluster.connect(life, options);
  client.subscribe(filter, { qos: 2 });
  await cluster.pass(100);
  return client;
}

const subscribeAndLeave = async (filter?: string) =>
  await cluster.during((await subscriber(durable('offline'), filter)).disconnect());

async function receiveQueued(): Promise<readonly string[]> {
  const client = await cluster.connect(first(), durable('offline', { receiveMaximum: 2 }));
  for (let received = -1; received < client.received.length; await cluster.pass(1_000))
    received = client.received.length;
  return client.payloads;
}

/** Connects eight publishers. Each call of `round` publishes a numbered message from each of them. */
async function publishers(on = lives) {
  const clients: ScriptedClient[] = [];
  for (const [n, clientId] of [...'abcdefgh'].entries())
    clients.push(await cluster.connect(on[n % on.length] as Life, { clientId }));
  const sent: string[] = [];
  const round = async () => {
    for (const client of clients) {
      const payload = `${client.options.clientId}${sent.length}`;
      client.publish(`t/${sent.push(payload) % 3}`, payload);
    }
    await cluster.pass(20);
  };
  return { sent, round, acked: () => clients.flatMap(({ log }) => log).filter((line) => line.endsWith('0x00')).length };
}

describe.each([1, 3])('on %i brokers', (nodes) => {
  it('spreads publishers and the retention limit over the shards, and keeps a stream in one', async () => {
    await start(nodes, { publisherShards: 4, streams: ['s t/0'], messageRetentionTotalBytes: 4e6 });
    await subscribeAndLeave();
    const { sent, round } = await publishers();
    for (let i = 0; i < 3; i++) await round();
    for (const n of [1, 2, 3, 4])
      expect(await describeShard(`message-shards/${n}-of-4`)).toMatchObject({
        end: 4,
        config: { retentionBytes: 1e6 },
      });
    expect((await describeShard('streams/0-s')).end).toBe(8);
    expect((await describeShard('messages/0')).end).toBe(0);
    expect((await receiveQueued()).toSorted()).toEqual(sent.toSorted());
  });

  it("keeps each publisher's order through two raises with appends in flight", async () => {
    await start(nodes);
    await subscribeAndLeave();
    const slow = await subscriber(durable('slow', { receiveMaximum: 3 }));
    const member = await subscriber(durable('member', { receiveMaximum: 3 }), '$share/g/t/#');
    const readers = [slow, member, await subscriber(durable('live')), await subscriber({ clientId: 'clean' })];
    slow.congested = member.congested = true;
    const { sent, round } = await publishers();
    for (const count of [2, 5]) {
      await round();
      const release = hold(first(), 'answersWaitFor');
      await round();
      await raise(count);
      await round();
      expect(active()).not.toContain(count);
      release();
      for (let i = 0; i < 3; i++) await round();
      expect(active()).toEqual([count]);
    }
    for (const client of [slow, member]) {
      client.congested = false;
      client.link.onWritable();
    }
    await round();
    for (let i = 0; i < 40 && member.received.length < sent.length; i++) await cluster.pass(500);
    for (const payloads of [await receiveQueued(), ...readers.map((one) => one.payloads)])
      expect(byPublisher(payloads)).toEqual(byPublisher(sent));
  });

  it('raises the number at a restart, and keeps it if a later start has a lower one', async () => {
    await start(nodes);
    await subscribeAndLeave();
    for (const publisherShards of [4, 2, 1]) {
      (await cluster.connect(first(), { clientId: 'p' })).publish('t/1', `before ${publisherShards}`);
      await cluster.pass(20);
      for (const life of lives) await cluster.stop(life);
      for (const [n, { node }] of lives.entries()) lives[n] = await cluster.start(node, { publisherShards });
      expect(active()).toEqual([4]);
    }
    expect(cluster.logged.join()).toContain('warn the number of message shards cannot be lowered from 4 to 1');
    await expect(first().engine.publisherShards.set(3)).rejects.toThrow('cannot be lowered from 4 to 3');
    await expect(first().engine.publisherShards.set(4.5)).rejects.toThrow('an integer from 1 to 64');
    expect(await cluster.listShards('mqtt/default/message-shards/')).toHaveLength(4);
    expect(await receiveQueued()).toEqual(['before 4', 'before 2', 'before 1']);
  });

  it('stores a QoS 2 message, a will and a delayed message once if they are retried after a raise', async () => {
    await start(nodes, { publisherShards: 2 });
    await subscribeAndLeave('#');
    const device = await cluster.connect(first(), durable('device', { will: will('will') }));
    device.publish('t/1', 'delayed', { terms: { delaySeconds: 1 } });
    await cluster.pass(100);
    hold(first(), 'answersWaitFor');
    const packetId = device.publish('t/1', 'last', { qos: 2 });
    void device.drop();
    await cluster.pass(2_000);
    for (const life of lives) cluster.kill(life);
    await cluster.pass(11_000);
    lives = [await cluster.start(1, { publisherShards: 3 })];
    expect(active()).toEqual([3]);
    await cluster.pass(20_000);
    (await cluster.connect(first(), durable('device'))).publish('t/1', 'last', { qos: 2, packetId, dup: true });
    expect(await receiveQueued()).toEqual(['last', 'will', 'delayed']);
  });
});

describe('a raise in a cluster', () => {
  it('waits until all brokers have the same number, and says why', async () => {
    await start(3);
    await raise(4, lives.slice(0, 2));
    expect(statusOf(first())).toEqual({ active: 1, configured: 4, reason: 'node 3 is configured with 1' });
    await raise(8, [last()]);
    expect(await cluster.listShards('mqtt/default/message-shards/')).toEqual([]);
    await cluster.stop(last());
    lives[2] = await cluster.start(3, { publisherShards: 4 });
    await cluster.pass(2_000);
    expect(lives.map(statusOf)).toEqual(lives.map(() => ({ active: 4, configured: 4 })));
  });

  it.each(['kill', 'freeze'] as const)(
    'releases the publishers, and completes, after a %s in the pause',
    async (fault) => {
      await start(3);
      await subscribeAndLeave();
      const { sent, round, acked } = await publishers(lives.slice(0, 2));
      hold(last(), 'answersWaitFor');
      (await cluster.connect(last(), { clientId: 'z' })).publish('t/1', 'z');
      await round();
      await raise(4);
      await round();
      expect([await stage(), acked()]).toEqual(['pause', 8]);
      cluster[fault](lives.pop() as Life);
      await cluster.pass(2_100);
      expect(acked()).toBe(16);
      for (let i = 0; i < 20; i++) await cluster.pass(1_000);
      expect(active()).toEqual([4]);
      await round();
      expect(byPublisher(await receiveQueued())).toEqual(byPublisher([...sent, 'z']));
    },
  );

  it('waits for a broker that has not read the old shard to its end', async () => {
    await start(2);
    const reader = await subscriber(durable('reader'));
    const { sent, round } = await publishers([first()]);
    let append = () => {};
    first().storage.appendsWaitFor = new Promise((resolve) => {
      append = resolve;
    });
    last().storage.readsHeldOf = '/messages/0';
    const read = hold(last(), 'readsWaitFor');
    await round();
    await raise(2);
    append();
    await round();
    expect(await stage()).toBe('drain');
    read();
    for (let i = 0; i < 3; i++) await round();
    expect(active()).toEqual([2]);
    expect(byPublisher(reader.payloads)).toEqual(byPublisher(sent));
  });

  it('rejects the held messages of a broker that stops in the pause', async () => {
    await start(2);
    await subscribeAndLeave();
    const release = hold(first(), 'answersWaitFor');
    (await cluster.connect(first(), { clientId: 'z' })).publish('t/1', 'z');
    const client = await cluster.connect(last(), { clientId: 'p' });
    await raise(2);
    client.publish('t/1', 'held');
    await cluster.stop(last());
    release();
    expect([client.log, client.state]).toEqual([[], 'closed']); // so the client resends it
    expect(await receiveQueued()).toEqual(['z']);
  });
});

it('delivers the messages of `messageShards` before those of publisher shards', async () => {
  await start(1, { messageShards: 3 });
  await subscribeAndLeave();
  const { sent, round } = await publishers();
  await round();
  await raise(2);
  await round();
  expect(active()).toEqual([2]);
  expect(byPublisher(await receiveQueued())).toEqual(byPublisher(sent));
});

it.each([
  ['stays cancelled if a restore has only moved the offsets', 1],
  ['takes effect if its shards have messages', 4],
])('a raise that the plan lacks %s', async (_, expected) => {
  await start(2);
  await subscribeAndLeave();
  const release = hold(last(), 'answersWaitFor');
  (await cluster.connect(last(), { clientId: 'z' })).publish('t/1', 'z');
  await raise(4);
  await raise(1);
  release();
  expect([await stage(), active()]).toEqual([undefined, [1]]);
  const { records } = await disk().read('mqtt/default/messages/0');
  for (const life of lives) await cluster.stop(life);
  for (const shard of await cluster.listShards('mqtt/default/message-shards/')) {
    const { lastOffset } = await disk().append(
      shard,
      records.map(({ payload }) => ({ payload })),
    );
    if (expected === 1) await disk().trim(shard, lastOffset + 1);
  }
  lives = [await cluster.start(1)];
  expect(active()).toEqual([expected]);
});
