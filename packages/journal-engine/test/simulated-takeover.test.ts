// Tests a writer that learns late that another node has taken over its shard.

import { expect, it, jest } from '@jest/globals';
import { parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import { ReplicaClient } from '../src/replica/replica-client.js';
import type { JournalInstance } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

class Cluster extends SimulatedNodes {
  static async start(): Promise<Cluster> {
    const cluster = new Cluster();
    await cluster.pass(1_000, () => {
      for (const node of cluster.nodes) node.start();
    });
    return cluster;
  }

  async create({ storage }: JournalInstance) {
    await this.pass(5_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  }

  append({ storage }: JournalInstance, text: string) {
    return this.pass(1_000, () => storage.append(SHARD, [{ payload: Buffer.from(text) }]));
  }

  async read({ storage }: JournalInstance) {
    const query = { from: 0, maxRecords: 10, maxBytes: 1000 } as Parameters<ShardStorage['read']>[1];
    const page = await this.pass(1_000, () => storage.read(SHARD, query));
    return page?.records.map(({ payload }) => payload.toString());
  }

  cutOff(node: number) {
    this.network.cut((from, to) => from === node || to === node);
  }

  /** Fences the next opened segment before its writer gets the response. */
  fenceNext({ engine }: JournalInstance) {
    void this.onOpened((opened) => {
      void engine.disks.all[0]?.store.fence({ ...opened, writerEpoch: opened.epoch + 1 });
    });
  }
}

const roll = ({ engine }: JournalInstance) => engine.replication.replicator.roll(engine.shards.get(SHARD));
const resign = ({ engine }: JournalInstance) => engine.replication.replicator.resign(engine.shards.get(SHARD).log);

it('writes a shard again that is reassigned to it before it learns that it lost the shard', async () => {
  const cluster = await Cluster.start();
  const [first, second] = [lifeOf(cluster.nodes[0]), lifeOf(cluster.nodes[1])];
  await cluster.create(first);
  await cluster.append(first, 'a');
  cluster.cutOff(1);
  await cluster.pass(5_000, () => second.engine.replication.queue.add(SHARD));
  await cluster.append(second, 'b');
  cluster.network.heal();
  await cluster.pass(5_000, () => first.engine.replication.queue.add(SHARD));
  expect(first.engine.replication.queue.size).toBe(0);
  expect(await cluster.append(first, 'c')).toEqual({ firstOffset: 2, lastOffset: 2 });
  expect(await cluster.read(first)).toEqual(['a', 'b', 'c']);
});

it('stops serving a shard that it lost during a partition, even without local appends', async () => {
  const cluster = await Cluster.start();
  const [first, second] = [lifeOf(cluster.nodes[0]), lifeOf(cluster.nodes[1])];
  await cluster.create(first);
  await cluster.append(first, 'a');
  cluster.cutOff(1);
  await cluster.pass(5_000, () => second.engine.replication.queue.add(SHARD));
  cluster.network.heal();
  await cluster.pass(30_000, () => {});
  await expect(cluster.read(first)).rejects.toMatchObject({ code: 'NOT_LEADER' });
  expect(await cluster.read(second)).toEqual(['a']);
});

it('stops serving a shard as soon as it finds that it was considered dead', async () => {
  const cluster = await Cluster.start();
  const [node] = cluster.nodes;
  const first = lifeOf(node);
  await cluster.create(first);
  await cluster.append(first, 'a');
  cluster.cutOff(1);
  cluster.setReachability(node, 'unreachable');
  await cluster.pass(6_000, () => {});
  expect(cluster.nodes.filter((each) => lifeOf(each).engine.shards.find(SHARD))).toHaveLength(2);
  cluster.network.heal();
  cluster.setReachability(node, 'reachable');
  await cluster.pass(1_000, () => {});
  await expect(cluster.read(first)).rejects.toMatchObject({ code: 'NOT_LEADER' });
});

it('repeats a takeover for each reason that arose during another attempt', async () => {
  const cluster = await Cluster.start();
  const [first, second] = [lifeOf(cluster.nodes[0]), lifeOf(cluster.nodes[1])];
  await cluster.create(first);
  const token = first.engine.shards.get(SHARD).registration.current.record.writer?.token ?? '';
  await cluster.pass(5_000, () => {
    for (const from of ['a writer before', token, 'another before']) {
      second.engine.replication.queue.add(SHARD, new Set([from]));
    }
  });
  expect(second.engine.shards.find(SHARD)).toBeDefined();
});

it('takes over a shard again that was fenced before its creation was confirmed', async () => {
  const cluster = await Cluster.start();
  const writer = lifeOf(cluster.nodes[0]);
  cluster.fenceNext(writer);
  await cluster.create(writer);
  expect(await cluster.append(writer, 'a')).toEqual({ firstOffset: 0, lastOffset: 0 });
  expect(writer.engine.shards.get(SHARD).log.isReplicated).toBe(true);
});

it.each([
  ['took it over', resign],
  ['may continue in the next segment', roll],
])('takes over a shard again that was fenced before the node learned that it %s', async (_what, begin) => {
  const cluster = await Cluster.start();
  const writer = lifeOf(cluster.nodes[0]);
  await cluster.create(writer);
  await cluster.append(writer, 'a');
  cluster.fenceNext(writer);
  await cluster.pass(5_000, () => begin(writer));
  expect(writer.engine.replication.queue.size).toBe(0);
  expect(await cluster.append(writer, 'b')).toEqual({ firstOffset: 1, lastOffset: 1 });
  expect(await cluster.read(writer)).toEqual(['a', 'b']);
  expect(writer.engine.shards.get(SHARD).log.isReplicated).toBe(true);
});

it('reports an unknown outcome for an append that was in flight', async () => {
  const cluster = await Cluster.start();
  const [node] = cluster.nodes;
  const writer = lifeOf(node);
  await cluster.create(writer);
  await cluster.append(writer, 'a');
  cluster.cutOff(1);
  node.stallDisk(2_000); // its own disk has it when the segment is closed
  const codes: string[] = [];
  await cluster.pass(1_000, () => {
    writer.storage.append(SHARD, [{ payload: Buffer.from('b') }]).catch(({ code }) => codes.push(code));
  });
  cluster.fenceNext(writer);
  await cluster.pass(500, () => roll(writer));
  cluster.network.heal();
  await cluster.pass(10_000, () => {});
  expect(codes).toEqual(['UNKNOWN_OUTCOME']);
  expect(await cluster.append(writer, 'c')).toEqual({ firstOffset: 1, lastOffset: 1 });
  expect(await cluster.read(writer)).toEqual(['a', 'c']);
});

it('closes a segment only when its tail is on a quorum of disks', async () => {
  const cluster = await Cluster.start();
  const [first, second] = [lifeOf(cluster.nodes[0]), lifeOf(cluster.nodes[1])];
  await cluster.create(first);
  cluster.cutOff(3);
  await cluster.append(first, 'a');
  cluster.cutOff(1);
  const { request } = ReplicaClient.prototype;
  const failingCopies = jest.spyOn(ReplicaClient.prototype, 'request').mockImplementation(function (
    this: ReplicaClient,
    ...args
  ) {
    return args[1].kind === 'copy' ? Promise.resolve(undefined) : request.apply(this, args);
  });
  const closed = async () => (await cluster.segments()).filter(({ state }) => state === 'closed');
  await cluster.pass(2_000, () => second.engine.replication.queue.add(SHARD));
  expect(failingCopies.mock.calls.map(([, { kind }]) => kind)).toContain('copy');
  expect(await closed()).toEqual([]);
  failingCopies.mockRestore();
  await cluster.pass(5_000, () => {});
  expect(await closed()).toMatchObject([{ end: 1, replicas: [{ node: 2 }, { node: 3 }] }]);
});
