// [alone: counts the records that one broker reads]
//
// After a restart or failover, a session reads its own messages and the log after the last checkpoint, and misses none.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { type AppendListener, MemoryShardStorage, parseOffset, type ShardId } from '@robustmq/storage-adapter';
import { topicMatches } from '../../src/protocol/topic-filter.js';
import { CheckpointStore } from '../../src/storage/log/checkpoint-store.js';
import { KillableStorage } from '../../src/testing/crash-simulating-stores.js';
import { Cluster, hold, type Life } from '../support/cluster-fixture.js';
import { durable, settle, useEngine } from '../support/engine-fixture.js';
import type { ClientOptions, ScriptedClient } from '../support/scripted-client.js';

const OPTIONS = { messageShards: 4, indexCheckpointBytes: 1, sessionLogEntriesMax: 100 };
/** Behaves like a release without checkpoints. */
const WITHOUT_CHECKPOINTS = { ...OPTIONS, indexCheckpointBytes: 0 };
const CHECKPOINTS = 'mqtt/default/cache/offline-index' as ShardId;
const BULK = 500;
const FEW = 60;

let recordsRead = 0;
beforeEach(() => {
  const { read } = MemoryShardStorage.prototype;
  jest.spyOn(MemoryShardStorage.prototype, 'read').mockImplementation(async function (this: unknown, shard, options) {
    const page = await read.call(this, shard, options);
    if (shard.includes('/messages/')) recordsRead += page.records.length;
    return page;
  });
});
afterEach(() => void jest.restoreAllMocks());

/** Publishes one message to `valve` before each of two runs of other messages. */
function publishBacklog(publisher: ScriptedClient, prefix = ''): void {
  for (const payload of ['a', 'b']) {
    publisher.publish('valve', prefix + payload);
    for (let n = 0; n < BULK; n++) publisher.publish(`bulk/${n % 8}`, `${n}`);
  }
}

describe('A standalone broker', () => {
  const run = useEngine();
  const restart = async (options = OPTIONS) => {
    recordsRead = 0;
    await run.killAndRestart(options);
  };
  const pass = async (ms = 1000) => {
    await run.clock.advanceAndSettle(ms);
    await settle();
  };
  const subscribe = async (clientId: string, filter: string, more: Partial<ClientOptions> = {}) => {
    const client = await run.connect(durable(clientId, more));
    client.subscribe(filter);
    await settle();
    return client;
  };
  const queueBacklog = async (prefix?: string) => {
    publishBacklog(await run.connect({ clientId: 'p' }), prefix);
    await settle();
    await pass();
  };
  const received = async (clientId: string) => {
    const client = await run.connect(durable(clientId));
    await pass(100);
    return client.payloads;
  };
  beforeEach(async () => {
    await restart();
    await (await subscribe('recorder', 'bulk/#')).disconnect();
  });

  it.each([
    ['an offline session', 'valve', 'offline'],
    ['a connected session that has not acknowledged', 'valve', 'connected'],
    ['a session that disconnected without acknowledging', 'valve', 'dropped'],
    ['an offline share group', '$share/g/valve', 'offline'],
    ['a share group that has not acknowledged', '$share/g/valve', 'connected'],
  ])('reads only the messages of %s after a crash', async (_, filter, state) => {
    const valve = await subscribe('valve', filter, { acks: 'manual', receiveMaximum: 1 });
    if (state === 'offline') await valve.disconnect();
    publishBacklog(await run.connect({ clientId: 'p' }));
    await settle();
    if (state === 'dropped') await valve.drop();
    await pass();
    (await run.connect({ clientId: 'p' })).publish('valve', 'after the checkpoint');
    await settle();
    await restart();
    expect(await received('valve')).toEqual(['a', 'b', 'after the checkpoint']);
    expect(recordsRead).toBeLessThan(FEW);
    expect(await received('recorder')).toHaveLength(2 * BULK);
  });

  it('deletes its checkpoints an hour after they are disabled', async () => {
    await queueBacklog();
    const remove = jest.spyOn(CheckpointStore.prototype, 'remove');
    await restart(WITHOUT_CHECKPOINTS);
    await pass();
    expect(remove).not.toHaveBeenCalled();
    await pass(3_600_000);
    expect(remove.mock.calls).toEqual([[0]]);
  });

  it('writes a checkpoint at a graceful shutdown', async () => {
    await (await subscribe('valve', 'valve')).disconnect();
    publishBacklog(await run.connect({ clientId: 'p' }));
    await settle();
    await run.engine.close();
    await restart();
    expect(await received('valve')).toEqual(['a', 'b']);
    expect(recordsRead).toBeLessThan(FEW);
  });

  it('scans messages that a release without checkpoints stored in between, and then writes a checkpoint', async () => {
    await (await subscribe('valve', 'valve')).disconnect();
    await queueBacklog();
    await restart(WITHOUT_CHECKPOINTS);
    await queueBacklog('later ');
    await restart();
    await pass(2000);
    await restart();
    expect(await received('valve')).toEqual(['a', 'b', 'later a', 'later b']);
    expect(recordsRead).toBeLessThan(FEW);
  });

  it('ignores a checkpoint of a log whose offsets were reused', async () => {
    await (await subscribe('valve', 'valve')).disconnect();
    await queueBacklog();
    const { logStart } = await run.disk.describeShard(CHECKPOINTS);
    const { records } = await run.disk.read(CHECKPOINTS, { from: logStart, maxRecords: 100, maxBytes: 1e6 });
    const createdAtMs = run.clock.wallTime() - 1000;

    // Recreate the sessions with equal epochs, and store their messages at other offsets.
    await run.close();
    await run.open();
    expect(run.clock.wallTime()).toBe(createdAtMs);
    await restart(WITHOUT_CHECKPOINTS);
    await (await subscribe('recorder', 'bulk/#')).disconnect();
    await (await subscribe('valve', 'valve')).disconnect();
    await pass();
    const publisher = await run.connect({ clientId: 'p' });
    for (let n = 0; n < 8 * FEW; n++) publisher.publish(`bulk/${n % 8}`, 'first');
    await queueBacklog();
    const copied = records.map(({ payload }) => ({ payload }));
    await run.disk.append(await run.disk.createShard(CHECKPOINTS, { cleanup: 'keep' }), copied);
    await restart();
    expect(await received('valve')).toEqual(['a', 'b']);
  });

  it.each([
    ['is incomplete', [Buffer.from('\x01{"bytes":100,"crc":0,"shards":[]}'), Buffer.from('\x02cut off')], 'used'],
    ['is malformed', [Buffer.from('\x01{')], 'ignored'],
  ])('loses nothing if the last checkpoint %s', async (_, payloads, previous) => {
    await (await subscribe('valve', 'valve')).disconnect();
    await queueBacklog();
    await run.disk.append(
      CHECKPOINTS,
      payloads.map((payload) => ({ payload })),
    );
    await restart();
    expect(await received('valve')).toEqual(['a', 'b']);
    expect(recordsRead < FEW ? 'used' : 'ignored').toBe(previous);
  });

  it('writes nothing while it is idle, also after a restart', async () => {
    await queueBacklog();
    const before = await run.disk.describeShard(CHECKPOINTS);
    await pass(120_000);
    await restart();
    await pass(120_000);
    expect(await run.disk.describeShard(CHECKPOINTS)).toEqual(before);
  });

  it('does not scan a few large messages for QoS 2 state before it accepts clients', async () => {
    const publisher = await run.connect({ clientId: 'p' });
    for (let n = 0; n < 20; n++) publisher.publish('bulk/0', 'x'.repeat(1024 * 1024));
    await settle();
    await pass();
    await restart();
    expect(recordsRead).toBeLessThan(5);
  });

  const FILTERS = ['t/0', 't/1', 't/+', '+/2', '$share/g/t/3'];
  const TOPICS = ['t/0', 't/1', 't/2', 'u/2', 't/3', 'bulk/0'];

  it.each(Array.from({ length: 20 }, (_, n) => n))('loses nothing in random history %i', async (seed) => {
    const prng = createPrng(seed);
    const devices = ['d0', 'd1', 'd2'].map((clientId) => ({
      clientId,
      clients: [] as ScriptedClient[],
      /** By filter, the payloads that were published since it was subscribed. */
      owed: new Map<string, string[]>(),
    }));
    let published = 0;
    for (let step = 0; step < 60; step++) {
      const { clientId, clients, owed } = prng.pick(devices);
      const client = clients.at(-1)?.state === 'open' ? clients.at(-1) : undefined;
      const filter = prng.pick(clientId === 'd0' ? FILTERS : FILTERS.slice(0, -1));
      const action = prng.pick(['publish', 'publish', 'pass', 'pass', 'crash', 'change', 'change', 'change', 'drop']);
      if (action === 'publish') {
        const publisher = await run.connect({ clientId: 'p' });
        for (let n = 0; n < 60; n++) {
          const topic = n % 20 === 0 ? prng.pick(TOPICS) : 'bulk/0';
          publisher.publish(topic, `${++published}`);
          for (const [name, payloads] of devices.flatMap((device) => [...device.owed]))
            if (topicMatches(name.replace('$share/g/', ''), topic)) payloads.push(`${published}`);
        }
      } else if (action === 'pass') await pass(1000);
      else if (action === 'crash') {
        for (const device of devices) device.clients.at(-1)?.breakOff();
        await restart(prng.pick([OPTIONS, OPTIONS, { ...OPTIONS, trimIntervalMs: 900 }, WITHOUT_CHECKPOINTS]));
      } else if (client === undefined) {
        const acks = prng.pick(['auto', 'manual', 'manual'] as const);
        const cleanStart = prng.chance(0.05);
        if (cleanStart) owed.clear();
        clients.push(await run.connect(durable(clientId, { acks, cleanStart, receiveMaximum: 1 })));
      } else if (action === 'drop') await client.drop();
      else if (owed.delete(filter)) client.unsubscribe(filter);
      else {
        client.subscribe(filter);
        owed.set(filter, []);
      }
      await settle();
    }
    for (const { clients } of devices) clients.at(-1)?.breakOff();
    await restart();
    for (const { clientId, clients, owed } of devices) {
      const acknowledged = clients.flatMap(({ options, payloads }) => (options.acks === 'auto' ? payloads : []));
      const all = new Set([...acknowledged, ...(await received(clientId))]);
      expect([...owed.values()].flat().filter((payload) => !all.has(payload))).toEqual([]);
    }
  });
});

describe('The checkpoint store', () => {
  it('does not accumulate partial checkpoints', async () => {
    const storage = new MemoryShardStorage({ clock: new ManualClock() });
    const store = new CheckpointStore(storage, 'default', []);
    const append = storage.append.bind(storage);
    // The first append has the header and a chunk.
    storage.append = (id, records) => (records.length > 1 ? append(id, records) : Promise.reject(new Error('full')));
    for (let attempt = 0; attempt < 3; attempt++)
      await expect(store.write(0, { ends: [], body: Buffer.alloc(2 ** 20 + 1) })).rejects.toThrow('full');
    const { logStart, end } = await storage.describeShard(CHECKPOINTS);
    expect(end - logStart).toBe(2);
  });
});

describe('A cluster', () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster({ ...OPTIONS, messageShards: 1 });
  });
  afterEach(() => cluster.close());

  const subscribeAndLeave = async (life: Life, clientId: string, filter: string) => {
    const client = await cluster.connect(life, durable(clientId));
    client.subscribe(filter);
    await cluster.pass(50);
    await cluster.during(client.disconnect());
  };

  it.each(['valve', '$share/g/valve'])('reads only the messages for %s after two failovers', async (filter) => {
    const [a, b, c] = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
    await subscribeAndLeave(a, 'recorder', 'bulk/#');
    await subscribeAndLeave(a, 'valve', filter);
    publishBacklog(await cluster.connect(c, { clientId: 'p' }));
    await cluster.pass(2000);
    recordsRead = 0;
    for (const life of [a, b]) {
      cluster.kill(life);
      for (let seconds = 0; seconds < 20; seconds++) await cluster.pass(1000);
    }
    const valve = await cluster.connect(c, durable('valve'));
    await cluster.pass(100);
    expect(valve.payloads).toEqual(['a', 'b']);
    expect(recordsRead).toBeLessThan(FEW);
    const recorder = await cluster.connect(c, durable('recorder'));
    await cluster.pass(100);
    expect(recorder.payloads).toHaveLength(2 * BULK);
  });

  it('counts the messages that a filtered feed omits as growth', async () => {
    const watch = jest.spyOn(KillableStorage.prototype, 'watch');
    const a = await cluster.start(1, { indexCheckpointBytes: 1_000_000 });
    const feed = watch.mock.calls.find(([shard]) => shard.includes('/messages/'))?.[1] as AppendListener;
    const b = await cluster.start(2, { indexCheckpointBytes: 0 });
    await subscribeAndLeave(a, 'valve', 'valve');
    await subscribeAndLeave(b, 'recorder', 'bulk');
    const publisher = await cluster.connect(b, { clientId: 'p' });
    const release = hold(a, 'endsWaitFor');
    for (let n = 0; n < BULK; n++) publisher.publish('bulk', 'x'.repeat(4000));
    await cluster.pass(20);
    const filter = { listener: a.cluster.epoch, version: a.cluster.announcer.requiredVersion };
    feed.onPage({ from: parseOffset(0), next: parseOffset(BULK), records: [], filter, omittedBytes: BULK * 4000 });
    release();
    await cluster.pass(2000);
    expect(await cluster.listShards(CHECKPOINTS)).toHaveLength(1);
  });

  it('deletes the checkpoints of stopped brokers', async () => {
    const [a, b] = [await cluster.start(1), await cluster.start(2)];
    await subscribeAndLeave(a, 'recorder', 'bulk/#');
    publishBacklog(await cluster.connect(b, { clientId: 'p' }));
    await cluster.pass(2000);
    const before = await cluster.listShards(CHECKPOINTS);
    await cluster.stop(a);
    for (let seconds = 0; seconds < 10; seconds++) await cluster.pass(1000);
    const after = await cluster.listShards(CHECKPOINTS);
    expect([before.length, after.length]).toEqual([1, 1]);
    expect(after).not.toEqual(before);
  });
});
