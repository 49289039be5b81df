// Tests a disk that neither writes nor fails. A write never returns, or returns after the caller has timed out.

import { expect, it } from '@jest/globals';
import { parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

class Cluster extends SimulatedNodes {
  readonly acknowledged: string[] = [];

  static async start(): Promise<Cluster> {
    const cluster = new Cluster({ segmentBytes: 2_000 });
    await cluster.pass(1_000, () => {
      for (const node of cluster.nodes) node.start();
    });
    await cluster.pass(1_000, () => lifeOf(cluster.nodes[0]).storage.createShard(SHARD, { cleanup: 'keep' }));
    return cluster;
  }

  /** Appends records sequentially to the current writer for the given time. Returns the number stored. */
  async publish(forMs: number): Promise<number> {
    const before = this.acknowledged.length;
    const untilMs = this.world.nowMs + forMs;
    while (this.world.nowMs < untilMs) {
      const text = `${this.acknowledged.length}`.padEnd(500);
      const writer = this.writer;
      const append = () => writer && lifeOf(writer).storage.append(SHARD, [{ payload: Buffer.from(text) }]);
      if (await this.pass(200, () => Promise.resolve(append()).catch(() => undefined))) this.acknowledged.push(text);
    }
    return this.acknowledged.length - before;
  }

  /** The node with the newest epoch. */
  get writer(): SimJournalNode | undefined {
    const epochOf = ({ running }: SimJournalNode) => running?.engine.shards.find(SHARD)?.log.active.epoch ?? 0;
    return [...this.nodes].sort((a, b) => epochOf(b) - epochOf(a)).find((node) => epochOf(node) > 0);
  }

  async read(node: SimJournalNode): Promise<readonly string[]> {
    const { storage } = lifeOf(node);
    const found: string[] = [];
    const { end } = (await this.pass(1_000, () => storage.describeShard(SHARD))) ?? { end: 0 };
    for (let from = 0; from < end; ) {
      const query = { from, maxRecords: 1_000, maxBytes: 1e6 } as Parameters<ShardStorage['read']>[1];
      const page = await this.pass(1_000, () => storage.read(SHARD, query));
      if (!page) break;
      found.push(...page.records.map(({ payload }) => payload.toString()));
      from = page.next;
    }
    return found;
  }
}

it('moves the shards of a node with a hung disk to another node, and readmits the node when the disk recovers', async () => {
  const cluster = await Cluster.start();
  const [first] = cluster.nodes;
  expect(await cluster.publish(2_000)).toBeGreaterThan(5);
  first.stallDisk(120_000);
  await cluster.publish(10_000);
  expect(await cluster.publish(5_000)).toBeGreaterThan(15);
  expect(cluster.writer).not.toBe(first);
  expect(lifeOf(first).engine.disks.status).toMatchObject({
    kind: 'read-only',
    reason: expect.stringContaining('has not completed'),
  });

  const closed = (await cluster.segments()).filter(({ state }) => state === 'closed');
  expect(
    closed
      .at(-1)
      ?.replicas.map(({ node }) => node)
      .sort(),
  ).toEqual([2, 3]);

  await cluster.publish(110_000);
  const { writer } = cluster;
  expect(writer).not.toBe(first);
  expect(lifeOf(first).engine.disks.status).toEqual({ kind: 'writable' });
  await expect(cluster.read(first)).rejects.toMatchObject({ code: 'NOT_LEADER' });
  // A record with an unknown outcome was resent, and may be duplicated.
  expect([...new Set(writer && (await cluster.read(writer)))]).toEqual(cluster.acknowledged);
  await cluster.publish(60_000);
  expect((await cluster.segments()).filter(({ replicas }) => replicas.length !== 3)).toEqual([]);
});

it("continues with the other replicas if a follower's disk hangs, without extra segments", async () => {
  const cluster = await Cluster.start();
  const [first, second] = cluster.nodes;
  second.stallDisk(60_000);
  await cluster.publish(10_000);
  const records = await cluster.publish(40_000);
  expect(cluster.writer).toBe(first);
  expect(records).toBeGreaterThan(150);
  expect((await cluster.segments()).length).toBeLessThan(records / 3 + 20);
});

it('tolerates a slow disk', async () => {
  const cluster = await Cluster.start();
  const [first] = cluster.nodes;
  for (let i = 0; i < 20; i++) {
    first.stallDisk(2_000);
    await cluster.publish(2_200);
    expect(lifeOf(first).engine.disks.status).toEqual({ kind: 'writable' });
  }
  expect(cluster.writer).toBe(first);
  expect(cluster.acknowledged.length).toBeGreaterThan(20);
});

it('keeps a shard that no other node can write, and resumes when the disk recovers', async () => {
  const cluster = await Cluster.start();
  const [first, , third] = cluster.nodes;
  await cluster.publish(1_000);
  third.crash('power');
  await cluster.publish(10_000);
  first.stallDisk(60_000);
  expect(await cluster.publish(50_000)).toBeLessThan(5);
  expect(lifeOf(first).engine.disks.status.kind).toBe('read-only');
  expect(cluster.writer).toBe(first);
  await cluster.publish(15_000);
  expect(await cluster.publish(5_000)).toBeGreaterThan(15);
  expect(cluster.writer).toBe(first);
});

it('resumes after the disks of all nodes hung at the same time', async () => {
  const cluster = await Cluster.start();
  await cluster.publish(1_000);
  for (const node of cluster.nodes) node.stallDisk(60_000);
  expect(await cluster.publish(59_000)).toBe(0);
  await cluster.publish(5_000);
  expect(await cluster.publish(5_000)).toBeGreaterThan(15);
});
