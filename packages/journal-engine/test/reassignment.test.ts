// Changes of the replication factor, zones and rebalances, on simulated nodes.

import { expect, it } from '@jest/globals';
import { type Offset, parseShardId, type ShardId } from '@robustmq/storage-adapter';
import { readClusterState } from '../src/cluster/cluster-state.js';
import { type ReassignmentProgress, reassignmentProgress } from '../src/cluster/reassignment-progress.js';
import type { ReplicationPolicy } from '../src/model/meta-records.js';
import type { JournalOptions } from '../src/model/options.js';
import { readReplicationPolicy, updateReplicationPolicy } from '../src/registry/replication-policy.js';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARDS = ['a', 'b', 'c', 'd'].map(parseShardId);
const PAYLOADS = Array.from({ length: 16 }, (_, i) => String(i).padEnd(500));

class Cluster extends SimulatedNodes {
  /** Starts the first `running` nodes, and fills the shards on node 1. */
  static async filled(size: number, running: number, options: Partial<JournalOptions> = {}): Promise<Cluster> {
    const defaults = { segmentBytes: 2_000, walFileBytes: 65_536, auditIntervalMs: 1_000, rebalanceDelayMs: 1_000 };
    const cluster = new Cluster({ ...defaults, ...options }, size);
    await cluster.start(cluster.nodes.slice(0, running));
    const { storage } = lifeOf(cluster.nodes[0]);
    await cluster.pass(900, () =>
      Promise.all(
        SHARDS.map(async (shard) => {
          await storage.createShard(shard, { cleanup: 'keep' });
          for (const payload of PAYLOADS) await storage.append(shard, [{ payload: Buffer.from(payload) }]);
        }),
      ),
    );
    return cluster;
  }

  async start(nodes: readonly SimJournalNode[], options: Partial<JournalOptions> = {}): Promise<void> {
    await this.pass(1_000, () => {
      for (const node of nodes) {
        node.crash('power');
        node.start(options);
      }
    });
  }

  async request(policy: ReplicationPolicy, forMs = 0): Promise<void> {
    await updateReplicationPolicy(this.meta, () => policy);
    await this.pass(forMs, () => {});
  }

  async progress(): Promise<ReassignmentProgress> {
    return reassignmentProgress(await readClusterState(this.meta));
  }

  async complete(): Promise<void> {
    for (let second = 0; second < 120 && !(await this.progress()).isComplete; second++)
      await this.pass(1_000, () => {});
    expect(await this.progress()).toEqual(expect.objectContaining({ isComplete: true }));
  }

  async replicaCounts(): Promise<number[]> {
    return [...new Set((await this.segments()).map(({ replicas }) => replicas.length))];
  }

  /** Expects every shard to have its records and to accept another, once failures are noticed. */
  async expectAvailable(): Promise<void> {
    await this.pass(8_000, () => {});
    const use = async (shard: ShardId): Promise<string[]> => {
      const storage = this.nodes.find(({ running }) => running?.engine.shards.find(shard))?.running?.storage;
      await storage?.append(shard, [{ payload: Buffer.from('more') }]);
      const found: string[] = [];
      while (storage && found.length < PAYLOADS.length) {
        const { records } = await storage.read(shard, { from: found.length as Offset, maxRecords: 1, maxBytes: 1_000 });
        found.push(String(records[0]?.payload));
      }
      return found;
    };
    expect(await this.pass(5_000, () => Promise.all(SHARDS.map(use)))).toEqual(SHARDS.map(() => PAYLOADS));
  }
}

async function filesOf({ disks }: SimJournalNode): Promise<string[]> {
  const names = await Promise.all(disks.map(({ disk, path }) => disk.list(`${path}/segments`)));
  return names.flat().filter((name) => name.endsWith('.log'));
}

it('raises the factor at the given rate, resumes after a power loss, and then tolerates two failures', async () => {
  const cluster = await Cluster.filled(5, 5);
  await cluster.request({ replicationFactor: 5, bytesPerSecond: 2_000 }, 3_000);
  const before = (await cluster.progress()).bytesToCopy;
  await cluster.pass(10_000, () => {});
  expect(before - (await cluster.progress()).bytesToCopy).toBeCloseTo(20_000, -4);
  await cluster.start(cluster.nodes); // with the option of 3
  await cluster.complete();
  await cluster.pass(50, () => lifeOf(cluster.nodes[0]).storage.createShard('new', { cleanup: 'keep' }));
  expect((await cluster.segments()).at(-1)?.epoch).toBe(1);
  expect(await cluster.replicaCounts()).toEqual([5]);
  await cluster.pass(2_000, () => {});
  expect(await readReplicationPolicy(cluster.meta)).toEqual({ replicationFactor: 5 });
  for (const node of cluster.nodes.slice(0, 2)) node.crash('power');
  await cluster.expectAvailable();
});

it('keeps the smaller quorum while nodes for the higher factor are missing', async () => {
  const cluster = await Cluster.filled(5, 3);
  await cluster.request({ replicationFactor: 5 }, 3_000);
  expect(await cluster.progress()).toMatchObject({ isComplete: false, shardsToUpdate: SHARDS.length });
  cluster.nodes[0].crash('power');
  await cluster.expectAvailable();
});

it('frees the disk space of a lowered factor, including that of replicas that were just copied', async () => {
  const cluster = await Cluster.filled(5, 5);
  for (const replicationFactor of [5, 3]) {
    await cluster.request({ replicationFactor });
    await cluster.complete();
  }
  await cluster.pass(30_000, () => {});
  const files = await cluster.pass(100, () => Promise.all(cluster.nodes.map(filesOf)));
  expect(files?.flat()).toHaveLength((await cluster.segments()).filter(({ state }) => state === 'closed').length * 3);
  await cluster.expectAvailable();
});

it('repairs a damaged replica before it deletes the intact ones', async () => {
  const cluster = await Cluster.filled(3, 3, { rebalanceDelayMs: 1e6, flushBytes: 1, tailCacheBytes: 0 });
  const [writer] = cluster.nodes;
  const [file] = (await cluster.pass(100, () => filesOf(writer)))?.sort() ?? [];
  for (const { disk, path } of writer.disks) disk.flipBit(`${path}/segments/${file}`, 300, 1);
  await cluster.request({ replicationFactor: 1 });
  await cluster.complete();
  expect(await cluster.replicaCounts()).toEqual([1]);
  await cluster.expectAvailable();
});

it('replicates unreplicated shards without a restart, including relaxed ones', async () => {
  const cluster = await Cluster.filled(3, 3, { replicationFactor: 1 });
  const durability = { kind: 'relaxed', ms: 100, bytes: 1024 * 1024 } as const;
  await cluster.pass(100, () => lifeOf(cluster.nodes[0]).storage.createShard('r', { cleanup: 'keep', durability }));
  await cluster.request({ replicationFactor: 3 });
  await cluster.complete();
  expect(await cluster.progress()).toMatchObject({ unreplicatedShards: 0 });
  expect(await cluster.replicaCounts()).toEqual([3]);
  cluster.nodes[0].crash('power');
  await cluster.expectAvailable();
});

it('a factor that was lowered to 1 survives a restart with the old option, and follows a raised option', async () => {
  const cluster = await Cluster.filled(3, 3, { replicationFactor: 2 });
  await cluster.request({ replicationFactor: 1 });
  await cluster.complete();
  await cluster.start(cluster.nodes);
  await cluster.expectAvailable();
  expect(await cluster.replicaCounts()).toEqual([1]);
  await cluster.start(cluster.nodes, { replicationFactor: 3 });
  await cluster.complete();
  expect(await cluster.replicaCounts()).toEqual([3]);
});

it('a factor that was lowered to 1 follows a new option that equals the earlier default', async () => {
  const cluster = await Cluster.filled(3, 3, { replicationFactor: 3, isFactorDerived: true });
  await cluster.request({ replicationFactor: 1 });
  await cluster.start(cluster.nodes);
  expect(await readReplicationPolicy(cluster.meta)).toEqual({ replicationFactor: 1 });
  await cluster.start(cluster.nodes, { isFactorDerived: false });
  expect(await readReplicationPolicy(cluster.meta)).toEqual({ replicationFactor: 3 });
});

it.each([
  { risen: 2, option: 3, policy: { replicationFactor: 3 } },
  { risen: 3, option: 2, policy: { replicationFactor: 3, factorSource: 'nodes' } },
])('a factor that has risen to $risen follows a new option of $option only upwards', async (row) => {
  const cluster = await Cluster.filled(3, 3, { replicationFactor: row.risen, isFactorDerived: true });
  await cluster.request({ replicationFactor: row.risen, factorSource: 'nodes' });
  await cluster.start(cluster.nodes, { replicationFactor: row.option, isFactorDerived: false });
  expect(await readReplicationPolicy(cluster.meta)).toEqual(row.policy);
});

it('with factor 2, continues after the disk of the writer was replaced', async () => {
  const cluster = await Cluster.filled(3, 3, { replicationFactor: 2, rebalanceDelayMs: 1e6 });
  const [writer] = cluster.nodes;
  writer.crash('power');
  for (const disk of writer.disks) writer.swapDisk(disk);
  await cluster.start([writer]);
  await cluster.expectAvailable();
});

it('moves existing replicas into new zones, and survives the loss of each zone', async () => {
  const cluster = await Cluster.filled(6, 3, { zone: 'a' });
  const zones = ['a', 'b', 'c'].map((zone, at) => ({ zone, nodes: cluster.nodes.slice(2 * at, 2 * at + 2) }));
  for (const { zone, nodes } of zones.slice(1)) await cluster.start(nodes, { zone });
  for (const { zone, nodes } of zones) {
    await cluster.complete();
    for (const { replicas } of await cluster.segments())
      expect(replicas.map(({ node }) => Math.ceil(node / 2)).sort()).toEqual([1, 2, 3]);
    for (const node of nodes) node.crash('power');
    await cluster.expectAvailable();
    await cluster.start(nodes, { zone });
  }
});

it('rebalances onto an added node only on request, and waits for that node after a crash', async () => {
  const cluster = await Cluster.filled(4, 3);
  const added = cluster.nodes.slice(3);
  await cluster.start(added);
  await cluster.pass(5_000, () => {});
  expect((await cluster.progress()).bytesByNode.get(4) ?? 0).toBe(0); // a new, empty segment may be placed there
  await cluster.request({ rebalance: true, bytesPerSecond: 2_000 }, 3_000);
  await cluster.pass(15_000, () => added[0]?.crash('power'));
  expect(await cluster.progress()).toMatchObject({ isComplete: false, unavailableNodes: [4] });
  await cluster.start(added);
  await cluster.complete();
  const sizes = [...(await cluster.progress()).bytesByNode.values()];
  expect(sizes).toHaveLength(4);
  expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThan(3_000);
  await cluster.expectAvailable();
  expect(cluster.nodes.map((node) => lifeOf(node).engine.shards.size)).toEqual([1, 1, 1, 1]);
  expect(await readReplicationPolicy(cluster.meta)).toEqual({});
});

it('spreads partitions over added nodes without a request, again after a crash, and then leaves them', async () => {
  const cluster = await Cluster.filled(6, 3);
  const { storage } = lifeOf(cluster.nodes[0]);
  const names = cluster.nodes.map(({ id }) => `jobs/${id}-of-6`);
  await cluster.pass(500, () => Promise.all(names.map((name) => storage.createShard(name, { cleanup: 'keep' }))));
  const openSegments = async () => {
    await cluster.pass(15_000, () => {});
    const { shards, segments } = await readClusterState(cluster.meta);
    return shards.flatMap(({ record }) => (names.includes(record.name) && segments.get(record.uid)?.at(-1)) || []);
  };
  const placement = async () =>
    (await openSegments()).map(({ replicas }) => replicas.map(({ node }) => node).join('')).sort();
  const EVEN = ['123', '234', '345', '456', '561', '612'];
  await cluster.start(cluster.nodes.slice(3));
  expect(await placement()).toEqual(EVEN);
  await cluster.pass(15_000, () => cluster.nodes[1].crash('power'));
  await cluster.start([cluster.nodes[1]]);
  expect(await placement()).toEqual(EVEN);
  expect(await openSegments()).toEqual(await openSegments());
});
