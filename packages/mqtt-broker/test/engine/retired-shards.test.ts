// Data directories of 0.1.0, which spread messages over sixteen shards, under a broker that writes to one.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { MemoryShardStorage, type ShardId } from '@robustmq/storage-adapter';
import { ShardLayout } from '../../src/cluster/shard-layout.js';
import { type EngineOptions, resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import { openMessageShards } from '../../src/storage/log/message-shards.js';
import { KillableMeta, KillableStorage } from '../../src/testing/crash-simulating-stores.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable, settle } from '../support/engine-fixture.js';

const SIXTEEN: EngineOptions = { messageShards: 16 };
const FIRST = 'mqtt/default/messages/0';
const TOPICS = Array.from({ length: 100 }, (_, i) => `topic/${i}`);

describe.each(['one', 'many'] as const)(
  'Sixteen message shards, with %s as the number of concurrent brokers',
  (mode) => {
    let cluster: Cluster;
    let life: Life;

    beforeEach(async () => {
      cluster = new Cluster({}, mode);
      life = await cluster.start(1, SIXTEEN);
    });

    afterEach(() => cluster.close());

    const shards = () => cluster.listShards('mqtt/default/messages/');

    async function restart(options: EngineOptions = {}): Promise<void> {
      await cluster.stop(life);
      life = await cluster.start(1, options);
    }

    async function publish(payload: string, topicNames = TOPICS): Promise<void> {
      const publisher = await cluster.connect(life, { clientId: 'publisher' });
      for (const topicName of topicNames) publisher.publish(topicName, payload);
      await cluster.pass(50);
      await publisher.disconnect();
    }

    async function subscribeAndLeave(clientId: string, filter = '#'): Promise<void> {
      const client = await cluster.connect(life, durable(clientId));
      client.subscribe(filter);
      await cluster.pass(50);
      await client.disconnect();
    }

    async function collect(clientId: string): Promise<string[]> {
      const client = await cluster.connect(life, durable(clientId));
      await cluster.pass(100);
      await client.disconnect();
      return client.payloads;
    }

    /** Waits until fully delivered messages are trimmed. */
    const trimmed = () => cluster.during(cluster.clock.advanceAndSettle(120_000));

    it('keep their queued messages, and are removed when all are delivered', async () => {
      await subscribeAndLeave('away');
      await publish('old');
      await restart();
      await trimmed();
      expect(await shards()).toHaveLength(16);
      await publish('new');
      expect(await collect('away')).toEqual([...TOPICS.map(() => 'old'), ...TOPICS.map(() => 'new')]);
      await publish('newest');
      await trimmed();
      await restart();
      expect(await shards()).toEqual([FIRST]);
      await restart(); // session cursors of the other shards are no longer looked up
      expect(await collect('away')).toEqual(TOPICS.map(() => 'newest'));
    });

    it.each(['restart', 'reload'])('free their numbers for a stream that a later %s adds', async (how) => {
      await subscribeAndLeave('first');
      await publish('before the session');
      await subscribeAndLeave('away', 'topic/#');
      await publish('old');
      for (const clientId of ['first', 'away']) await collect(clientId);
      await restart();
      await trimmed();
      await restart();
      expect(await shards()).toEqual([FIRST]);
      if (how === 'restart') await restart({ streams: ['kept topic/#'] });
      else await cluster.during(life.engine.streams.set(['kept topic/#']));
      await cluster.pass(100);
      await publish('in the stream');
      await restart({ streams: ['kept topic/#'] });
      expect(await collect('away')).toEqual(TOPICS.map(() => 'in the stream'));
    });

    it('stay if a stream has the number after theirs', async () => {
      await restart({ ...SIXTEEN, streams: ['kept topic/#'] });
      await restart({ streams: ['kept topic/#'] });
      expect(await shards()).toHaveLength(16);
    });

    it('keep a QoS 2 packet that a client has not released', async () => {
      const sender = await cluster.connect(life, durable('sender', { acks: 'manual' }));
      await subscribeAndLeave('away');
      const packetIds = TOPICS.map((topicName) => sender.publish(topicName, 'once', { qos: 2 }));
      await cluster.pass(50);
      await sender.drop();
      expect(await collect('away')).toHaveLength(TOPICS.length);
      await trimmed();
      await restart();
      expect(await shards()).toEqual([FIRST]);
      await restart({ streams: ['kept topic/#'] });
      const again = await cluster.connect(life, durable('sender', { acks: 'manual' }));
      for (const [i, packetId] of packetIds.entries())
        again.publish(TOPICS[i] ?? '', 'once', { qos: 2, packetId, dup: true });
      await cluster.pass(50);
      expect(await collect('away')).toEqual([]);
    });

    it('are fully removed by the next start after a crash between any two writes', async () => {
      await cluster.stop(life);
      const { clock, disk } = cluster;
      for (let writes = 0; ; writes++) {
        const storage = new KillableStorage(new MemoryShardStorage({ clock, shards: disk }));
        const meta = new KillableMeta(cluster.meta);
        let left = writes;
        const beforeWrite = () => {
          if (left-- > 0) return;
          storage.kill();
          meta.kill();
        };
        const { deleteShard } = storage;
        storage.deleteShard = (shard) => {
          beforeWrite();
          return deleteShard.call(storage, shard);
        };
        const { transact } = meta;
        meta.transact = (...given) => {
          beforeWrite();
          return transact(...given);
        };
        const beforeNewSlots = async () => {};
        const agreement = mode === 'many' ? new ShardLayout(meta, 'default', beforeNewSlots) : undefined;
        const before = await shards();
        const opened = openMessageShards(resolveEngineOptions({}), { storage, otherStorages: [], agreement });
        const outcome = await Promise.race([opened, settle().then(() => 'killed' as const)]);
        const now = await shards();
        expect(now).toContain(FIRST);
        expect(before).toEqual(expect.arrayContaining([...now])); // none is recreated
        if (outcome !== 'killed') break;
      }
      life = await cluster.start(1);
      expect(await shards()).toEqual([FIRST]);
      await subscribeAndLeave('away');
      await publish('m');
      expect(await collect('away')).toHaveLength(TOPICS.length);
    });
  },
);

it('Retired shards are checked and removed concurrently, because no client is served meanwhile', async () => {
  const cluster = new Cluster();
  await cluster.stop(await cluster.start(1, SIXTEEN));
  const { clock, disk } = cluster;
  const storage = new MemoryShardStorage({ clock, shards: disk });
  for (const name of ['describeShard', 'deleteShard'] as const) {
    const call = storage[name].bind(storage) as (shard: ShardId) => Promise<never>;
    let open = () => {};
    const allAsked = new Promise<void>((resolve) => {
      open = resolve;
    });
    let asked = 0;
    storage[name] = async (shard: ShardId) => {
      if (++asked === 15) open();
      await allAsked;
      return await call(shard);
    };
  }
  const opened = openMessageShards(resolveEngineOptions({}), { storage, otherStorages: [] });
  expect(await Promise.race([opened, settle()])).toMatchObject({ ids: [FIRST] });
  await cluster.close();
});

it('Brokers that start together agree on the number of remaining message shards', async () => {
  const cluster = new Cluster();
  await cluster.stop(await cluster.start(1, SIXTEEN));
  const lives = await Promise.all([1, 2, 3].map((node) => cluster.start(node)));
  const [first, second, third] = lives as [Life, Life, Life];
  const reader = await cluster.connect(first, durable('reader'));
  reader.subscribe('#');
  await cluster.pass(50);
  const publisher = await cluster.connect(second, { clientId: 'publisher' });
  for (const topicName of TOPICS) publisher.publish(topicName, 'm');
  await cluster.pass(50);
  await reader.disconnect();
  const moved = await cluster.connect(third, durable('reader'));
  await cluster.pass(50);
  expect([...reader.payloads, ...moved.payloads]).toHaveLength(TOPICS.length);
  expect(await cluster.listShards('mqtt/default/messages/')).toEqual([FIRST]);
  await cluster.close();
});
