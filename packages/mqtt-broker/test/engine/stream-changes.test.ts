// Adding, changing and removing streams while brokers run.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { MemoryShardStorage, MemoryShards, type ShardId, StorageError } from '@robustmq/storage-adapter';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { BRIDGE_QUEUES_PREFIX } from '../../src/protocol/bridge-session-interface.js';
import type { ConsumeOptions } from '../../src/publishing/streams/in-process-consumers.js';
import { Session } from '../../src/sessions/state/session.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

const LOGS = ['logs logs/#'];

let cluster: Cluster;
let lives: Life[];
let published = 0;

afterEach(() => cluster.close());

async function start(nodes: number, options: EngineOptions = {}, prepare = () => {}): Promise<[Life, Life, Life]> {
  cluster = new Cluster(options, nodes === 1 ? 'one' : 'many');
  prepare();
  lives = [];
  for (let node = 1; node <= nodes; node++) lives.push(await cluster.start(node));
  return [0, 1, 2].map((n) => lives[n % nodes]) as [Life, Life, Life];
}

async function reload(streams: readonly string[], some = lives): Promise<void> {
  await cluster.during(Promise.all(some.map(({ engine }) => engine.streams.set(streams))));
  await cluster.pass(1_000);
}

async function publish(life: Life, topic: string, payload: string): Promise<void> {
  const publisher = await cluster.connect(life, { clientId: `p${published++}` });
  publisher.publish(topic, payload, { qos: 2 });
  await cluster.pass(100);
}

async function stored({ engine }: Life, filter = 'logs/#'): Promise<string[]> {
  const found: string[] = [];
  for await (const { payload } of engine.consume(filter, { from: 'earliest', until: 'now' })) found.push(`${payload}`);
  return found;
}

const statusOf = ({ engine }: Life) => engine.streams.status;
const activeOn = (life: Life) => statusOf(life).active.map(({ name, topicFilter }) => `${name} ${topicFilter}`);

async function retentionOf(name: string): Promise<number | undefined> {
  const storage = new MemoryShardStorage({ clock: cluster.clock, shards: cluster.disk });
  return (await storage.describeShard(`mqtt/default/streams/${name}` as ShardId)).config.retentionMs;
}

describe.each([1, 3])('on %i brokers', (nodes) => {
  it.each(['logs/#', '$share/g/logs/#'])(
    'the backlog of %s keeps its order while a stream is added, removed, narrowed and named again',
    async (filter) => {
      const [a, b, c] = await start(nodes);
      const device = await cluster.connect(c, durable('device'));
      device.subscribe(filter, { qos: 1 });
      await cluster.pass(100);
      await cluster.during(device.disconnect());
      const steps = [
        [],
        LOGS,
        [],
        LOGS,
        ['logs logs/other'],
        ['more logs/#'],
        ['logs logs/1', 'more logs/2'],
        ['logs logs/2', 'more logs/1'],
      ];
      for (const [n, streams] of steps.entries()) {
        await reload(streams);
        for (const topic of ['logs/1', 'logs/2']) await publish(n % 2 === 0 ? a : b, topic, `${n}`);
      }
      // The periods survive a restart of all brokers, which also changes the streams.
      for (const life of lives) await cluster.stop(life);
      const restarted = await cluster.start(1);
      for (const topic of ['logs/1', 'logs/2']) await publish(restarted, topic, `${steps.length}`);
      const back = await cluster.connect(restarted, durable('device'));
      await cluster.pass(1_000);
      for (const topic of ['logs/1', 'logs/2'])
        expect(
          back.received
            .filter((one) => one.topic === topic)
            .map(({ payload }) => `${payload}`)
            .join(''),
        ).toBe('012345678');
    },
  );

  it('a live message waits for a backlog from before the change, and for no other', async () => {
    const [a, , c] = await start(nodes);
    const slow = await cluster.connect(c, durable('slow', { receiveMaximum: 1 }));
    const prompt = await cluster.connect(c, durable('prompt'));
    for (const client of [slow, prompt]) client.subscribe('logs/#', { qos: 1 });
    await cluster.pass(100);
    await cluster.during(slow.disconnect());
    for (const payload of ['1', '2']) await publish(a, 'logs/1', payload);
    await reload(LOGS);
    let release = () => {};
    const read = c.storage.read.bind(c.storage);
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    c.storage.read = (shard, options) =>
      shard.includes('/messages/') ? held.then(() => read(shard, options)) : read(shard, options);
    const back = await cluster.connect(c, durable('slow'));
    await publish(a, 'logs/1', '3');
    expect(prompt.payloads).toEqual(['1', '2', '3']);
    release();
    await cluster.pass(100);
    expect(back.payloads).toEqual(['1', '2', '3']);
  });

  it('a message for the new shard does not overtake one that is being appended to the old shard', async () => {
    const [a, , c] = await start(nodes);
    const device = await cluster.connect(c, durable('device'));
    device.subscribe('logs/#', { qos: 1 });
    const publisher = await cluster.connect(a, { clientId: 'publisher' });
    await cluster.pass(100);
    a.storage.appendsHeldOf = '/messages/';
    a.storage.appendsWaitFor = new Promise((resolve) => cluster.clock.setTimer(1_000, () => resolve()));
    publisher.publish('logs/1', 'old', { qos: 1 });
    for (const { engine } of lives) void engine.streams.set(LOGS);
    await cluster.pass(500);
    publisher.publish('logs/1', 'new', { qos: 1 });
    for (let n = 0; n < 10; n++) await cluster.pass(100);
    expect([device.payloads, await stored(a)]).toEqual([['old', 'new'], ['new']]);
  });

  it('sessions and share groups get each message once while a stream is added, changed and removed', async () => {
    const [a, b, c] = await start(nodes);
    const filters = { online: 'logs/#', offline: 'logs/#', member: '$share/g/logs/#' };
    const clients = [];
    for (const [id, filter] of Object.entries(filters)) {
      clients.push(await cluster.connect(c, durable(id)));
      clients.at(-1)?.subscribe(filter, { qos: 2 });
    }
    await cluster.pass(100);
    for (const client of clients.slice(1)) await cluster.during(client.disconnect());
    const steps = [[], LOGS, ['logs logs/other'], ['more logs/#'], []];
    for (const [n, streams] of steps.entries()) {
      await reload(streams);
      expect(lives.map(activeOn)).toEqual(lives.map(() => streams));
      await publish(n % 2 === 0 ? a : b, 'logs/1', `${n}`);
    }
    await cluster.pass(61_000); // a trim
    const returned = [await cluster.connect(a, durable('offline')), await cluster.connect(b, durable('member'))];
    await cluster.pass(500);
    for (const client of [clients[0], ...returned]) expect(client?.payloads.toSorted()).toEqual([...'01234']);
  });

  it('a stream is active since the change, also after a change of keep= and after a restart', async () => {
    const [a, b] = await start(nodes);
    await publish(a, 'logs/1', 'before');
    const beforeMs = cluster.clock.wallTime();
    await reload(LOGS);
    const sinceMs = statusOf(a).active[0]?.sinceMs;
    expect(sinceMs).toBeGreaterThanOrEqual(beforeMs);
    await publish(b, 'logs/1', 'after');
    const streams = ['logs keep=1h logs/#'];
    await reload(streams);
    expect(await retentionOf('0-logs')).toBe(3_600_000);
    for (const life of lives) await cluster.stop(life);
    const again = await cluster.start(1, { streams });
    expect([statusOf(again).active[0]?.sinceMs, await stored(again)]).toEqual([sinceMs, ['after']]);
  });

  it('a replay continues through other changes, and follows its filter into another stream and back', async () => {
    const [a, b, c] = await start(nodes, { streams: LOGS });
    const reader = await cluster.connect(c, durable('reader'));
    reader.subscribe('$replay/latest/logs/1');
    await cluster.pass(100);
    for (const [n, streams] of [[...LOGS, 'x x/#'], ['logs logs/+'], ['more logs/#'], LOGS].entries()) {
      await reload(streams);
      await publish(b, 'logs/1', `${n}`);
    }
    await cluster.during(reader.disconnect());
    await publish(b, 'logs/1', '4');
    const moved = await cluster.connect(a, durable('reader'));
    await cluster.pass(100);
    expect([...reader.payloads, ...moved.payloads]).toEqual([...'01234']);
  });

  it('a replay follows a rename that happens while its restart fails', async () => {
    const [a, b] = await start(nodes, { streams: LOGS });
    const reader = await cluster.connect(a, durable('reader'));
    reader.subscribe('$replay/earliest/logs/1');
    await cluster.pass(100);
    await publish(b, 'logs/1', 'before');
    let fail = (_: Error) => {};
    jest.spyOn(Session.prototype, 'saveSubscriptions').mockReturnValueOnce(new Promise((_, reject) => (fail = reject)));
    reader.subscribe('$replay/earliest/logs/1');
    await cluster.pass(100);
    await reload(['more logs/#']);
    fail(new Error('the metadata cannot be reached'));
    await cluster.pass(100);
    await publish(b, 'logs/1', 'after');
    await cluster.pass(1_000);
    expect(reader.payloads).toEqual(['before', 'after']);
  });

  it('a replay finishes a renamed stream after its broker has restarted, and only once', async () => {
    const [a, b] = await start(nodes, { streams: LOGS });
    const reader = await cluster.connect(a, durable('reader'));
    reader.subscribe('$replay/latest/logs/1', { qos: 2 });
    await cluster.pass(100);
    await publish(b, 'logs/1', '0');
    await cluster.during(reader.disconnect());
    await publish(b, 'logs/1', '1');
    const streams = ['more logs/#'];
    await reload(streams);
    await publish(b, 'logs/1', '2');
    const received = [...reader.payloads];
    let life = a;
    for (const payload of ['3', '4']) {
      await cluster.stop(life);
      life = await cluster.start(1, { streams });
      const back = await cluster.connect(life, durable('reader'));
      await publish(life, 'logs/1', payload);
      await cluster.pass(1_000);
      await cluster.during(back.disconnect());
      received.push(...back.payloads);
    }
    expect(received).toEqual([...'01234']);
  });

  describe.each([
    ['a rename', [['more logs/#']]],
    ['a rename and back', [['more logs/#'], LOGS]],
    ['two renames and back', [['more logs/#'], LOGS, ['more logs/#'], LOGS]],
    ['a removal and a new stream', [[], ['more logs/#']]],
  ])('after %s', (_, changes) => {
    /** Publishes two messages to each stream. `sinceMs` is between the first two. */
    async function history(prepare = async (_: Life) => {}) {
      const [a, b] = await start(nodes, { streams: LOGS });
      await prepare(a);
      const sent = ['0'];
      await publish(b, 'logs/1', '0');
      await cluster.pass(1_000);
      const sinceMs = cluster.clock.wallTime();
      for (const streams of [undefined, ...changes]) {
        if (streams !== undefined) await reload(streams);
        for (let n = streams === undefined ? 1 : 0; n < 2 && streams?.length !== 0; n++)
          await publish(b, 'logs/1', String(sent.push(String(sent.length)) - 1));
      }
      return { a, b, sent, sinceMs };
    }

    it('a new replay starts in the former streams', async () => {
      const { a, b, sent, sinceMs } = await history();
      const readers = [];
      for (const from of ['earliest', 'offset-0', sinceMs, 'latest']) {
        readers.push(await cluster.connect(a, durable(`reader ${from}`)));
        readers.at(-1)?.subscribe(`$replay/${from}/logs/#`, { qos: 1 });
      }
      await cluster.pass(1_000);
      await publish(b, 'logs/1', 'live');
      await cluster.pass(1_000);
      const all = [...sent, 'live'];
      expect(readers.map(({ payloads }) => payloads)).toEqual([all, all, all.slice(1), ['live']]);
    });

    it('consume() starts in the former streams, and skips nothing when it resumes', async () => {
      const { a, sent, sinceMs } = await history();
      const read = async (from: NonNullable<ConsumeOptions['from']>) => {
        const found = [];
        for await (const { payload, position } of a.engine.consume('logs/#', { from, until: 'now' }))
          found.push({ text: `${payload}`, position });
        return found;
      };
      expect((await read(new Date(sinceMs))).map(({ text }) => text)).toEqual(sent.slice(1));
      const all = await read('earliest');
      expect(all.map(({ text }) => text)).toEqual(sent);
      for (const [i, { position }] of all.entries()) {
        const resumed = (await read({ position: position + 1 })).map(({ text }) => text);
        expect(resumed.slice(resumed.length - (sent.length - i - 1))).toEqual(sent.slice(i + 1));
      }
    });

    it('a rewind includes the former streams', async () => {
      let reader: Awaited<ReturnType<Cluster['connect']>> | undefined;
      const { a, sent, sinceMs } = await history(async (life) => {
        reader = await cluster.connect(life, durable('reader'));
        reader.subscribe('logs/#', { qos: 1 });
        await cluster.pass(100);
      });
      await cluster.during(reader?.disconnect() ?? Promise.resolve());
      await cluster.pass(2_000);
      const result = await cluster.during(a.engine.admin.rewindClient('reader', { from: String(sinceMs) }));
      expect(result).toMatchObject({ outcome: 'rewound', messages: sent.length - 1 });
      const back = await cluster.connect(a, durable('reader'));
      await cluster.pass(1_000);
      expect(back.payloads.toSorted()).toEqual(sent.slice(1));
    });
  });

  it('refuses a replay from an offset that only the stream before a rename has', async () => {
    const [a, b] = await start(nodes, { streams: LOGS });
    for (const payload of '0123456789') await publish(b, 'logs/1', payload);
    await reload(['more logs/#']);
    const reader = await cluster.connect(a, durable('reader'));
    reader.subscribe('$replay/offset-9/logs/#', { qos: 1 });
    await cluster.pass(100);
    expect(reader.log).toContain('suback 1 0x8f');
  });

  it('a slow consume() fails rather than skip a stream that came and went', async () => {
    const [a, b] = await start(nodes, { streams: LOGS });
    await publish(b, 'logs/1', 'first');
    const loop = a.engine.consume('logs/#', { from: 'earliest' });
    await loop.next();
    for (const streams of [['more logs/#'], LOGS]) {
      await reload(streams);
      await publish(b, 'logs/1', 'later');
    }
    await expect(loop.next()).rejects.toMatchObject({ code: 'STREAM_NOT_KEPT' });
  });

  it('consume() yields the rest of a removed stream and then fails', async () => {
    const [a, b] = await start(nodes, { streams: LOGS });
    for (const payload of ['1', '2']) await publish(b, 'logs/1', payload);
    const loop = a.engine.consume('logs/#', { from: 'earliest' });
    await loop.next();
    await reload([]);
    expect(`${(await loop.next()).value?.payload}`).toBe('2');
    await expect(loop.next()).rejects.toMatchObject({ code: 'STREAM_NOT_KEPT' });
  });

  it.each([
    [['a x/#', 'b x/1'], /overlap/],
    [['a store=s3 x/#'], /names the storage "s3"/],
    [['a store=memory x/#'], /requires a restart/],
  ])('refuses %j and changes nothing', async (streams, why) => {
    const [a] = await start(nodes, { streams: LOGS });
    const before = statusOf(a);
    await expect(a.engine.streams.set(streams)).rejects.toThrow(why);
    await cluster.pass(1_000);
    expect(statusOf(a)).toEqual(before);
  });

  it('a stream keeps its topics and its retention while a bridge reads it, and the change can be cancelled', async () => {
    const streams = [...LOGS, 'x x/#'];
    const [a, b] = await start(nodes, { streams });
    const record = { filters: [{ filter: 'logs/#', shard: 1 }] };
    await cluster.meta.put(`${BRIDGE_QUEUES_PREFIX}cloud`, Buffer.from(JSON.stringify(record)));
    await reload(['x keep=1s x/#']);
    expect(statusOf(a).pending).toMatchObject({
      changes: ['remove logs', 'change x'],
      reason: expect.stringContaining('these bridges still read from a stream that changes: cloud'),
    });
    await publish(b, 'logs/1', 'kept');
    await reload(streams);
    expect([statusOf(a).pending, await stored(a), await retentionOf('1-x')]).toEqual([
      undefined,
      ['kept'],
      604_800_000,
    ]);
  });

  it('a change waits while storage cannot create the shard', async () => {
    const [a] = await start(nodes);
    const { createShard } = a.storage;
    a.storage.createShard = () => Promise.reject(new StorageError('UNAVAILABLE', 'failure injected by a test'));
    await reload(LOGS);
    expect(statusOf(a).pending?.reason).toContain('failure injected by a test');
    expect(lives.flatMap(activeOn)).toEqual([]);
    a.storage.createShard = createShard;
    await cluster.pass(1_000);
    expect(lives.flatMap(activeOn)).toEqual(lives.flatMap(() => LOGS));
  });
});

describe('in a cluster', () => {
  it('a change waits for the nodes with another configuration, and a rollback ends it', async () => {
    const [a, b, c] = await start(3);
    await reload(LOGS, [a]);
    expect(statusOf(a).pending).toEqual({
      changes: ['add logs'],
      reason: [2, 3].map((node) => `node ${node} has a different stream configuration`).join('; '),
    });
    expect(statusOf(b).pending?.reason).toMatch(/^node 1 has a different stream[^;]*$/);
    await reload([], [a]);
    expect([statusOf(c).pending, await cluster.listShards('mqtt/default/streams/')]).toEqual([undefined, []]);
  });

  it('a node that returns with the old configuration uses the active streams', async () => {
    const [a, b, c] = await start(3, { streams: ['x keep=1h x/#'] });
    cluster.kill(c);
    await reload([...LOGS, 'x keep=2h x/#'], [a, b]);
    await cluster.pass(5_000);
    const back = await cluster.start(3);
    await publish(back, 'logs/1', 'kept');
    expect([await stored(a), await retentionOf('0-x')]).toEqual([['kept'], 7_200_000]);
    expect(statusOf(a).pending?.reason).toMatch(/^node 3 has a different stream[^;]*$/);
  });

  it('a rolling restart starts a stream and a storage rule', async () => {
    await start(3, {}, () => (cluster.cold = new MemoryShards()));
    const reader = await cluster.connect(lives[0] as Life, durable('reader'));
    reader.subscribe('#', { qos: 2 });
    await cluster.pass(100);
    await cluster.during(reader.disconnect());
    for (const [n, life] of lives.entries()) {
      await cluster.stop(life);
      lives[n] = await cluster.start(life.node, { streams: LOGS, storageRules: ['cold old/#'] });
      await cluster.pass(1_000);
      for (const topic of ['logs/1', 'old/1']) await publish(lives[n], topic, `${topic} ${n}`);
    }
    const [a] = lives as [Life];
    const cold = new MemoryShardStorage({ clock: cluster.clock, shards: cluster.cold as MemoryShards });
    expect((await cold.describeShard('mqtt/default/at/cold/messages' as ShardId)).end).toBe(1);
    expect(await stored(a)).toEqual(['logs/1 2']);
    const back = await cluster.connect(a, durable('reader'));
    await cluster.pass(100);
    expect([back.payloads.length, new Set(back.payloads).size]).toEqual([6, 6]);
  });

  it.each([1, 2, 3])('the peers complete a change whose node is killed when step %i is written', async (step) => {
    const [a, b, c] = await start(3);
    const reader = await cluster.connect(c, durable('reader'));
    reader.subscribe('logs/#', { qos: 2 });
    await publish(a, 'logs/1', 'before');
    await cluster.during(reader.disconnect());
    const transact = cluster.meta.transact.bind(cluster.meta);
    let steps = 0;
    cluster.meta.transact = async (request, ...rest) => {
      const result = await transact(request, ...rest);
      if (result.succeeded && JSON.stringify(request.then).includes('default/streams"') && ++steps === step)
        cluster.kill(c);
      return result;
    };
    await reload(LOGS);
    await publish(a, 'logs/1', 'during');
    await cluster.pass(5_000);
    expect([steps, activeOn(a), activeOn(b)]).toEqual([3, LOGS, LOGS]);
    await publish(b, 'logs/1', 'after');
    const back = await cluster.connect(a, durable('reader'));
    await cluster.pass(100);
    expect(back.payloads.toSorted()).toEqual(['after', 'during']);
  });
});
