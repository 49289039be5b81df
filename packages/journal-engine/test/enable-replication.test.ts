// Tests a formerly standalone node that starts in a cluster, so that its shards must be replicated.

import { expect, it } from '@jest/globals';
import { type Offset, parseShardId, type ShardId } from '@robustmq/storage-adapter';
import { updateReplicationPolicy } from '../src/registry/replication-policy.js';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

/** The node that writes the shard; undefined while none does. */
function writerOf(cluster: SimulatedNodes, shard: ShardId): SimJournalNode | undefined {
  return cluster.nodes.find(({ running }) => running?.engine.shards.find(shard));
}

/** Appends one record per millisecond to the current writer, and records the acknowledged ones. */
async function appendFor(forMs: number, cluster: SimulatedNodes, acknowledged: string[]): Promise<void> {
  const untilMs = cluster.world.nowMs + forMs;
  await cluster.pass(forMs, async () => {
    for (let i = acknowledged.length; cluster.world.nowMs < untilMs; i++) {
      const payload = Buffer.from(`${i} ${'x'.repeat(200)}`);
      const append = writerOf(cluster, SHARD)?.running?.storage.append(SHARD, [{ payload }]);
      const outcome = await append?.catch(() => undefined); // it has another writer by now
      if (outcome) acknowledged.push(`${outcome.firstOffset}:${payload}`);
      await cluster.world.passed(1, { source: 'script' });
    }
  });
}

async function readAll(cluster: SimulatedNodes): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  const { storage } = lifeOf(writerOf(cluster, SHARD) as SimJournalNode); // there is one by now
  const isRead = await cluster.pass(10_000, async () => {
    for (let from = 0 as Offset; ; ) {
      const page = await storage.read(SHARD, { from, maxRecords: 1_000, maxBytes: 1 << 20 });
      for (const { payload, offset } of page.records) found.add(`${offset}:${payload}`);
      if (page.next === page.end) return true;
      from = page.next;
    }
  });
  expect(isRead).toBe(true);
  return found;
}

it.each([1, 3, 10, 30, 60, 100, 200, 400, 1_000, 3_000])(
  'a formerly standalone node can be lost, even if the power fails %i ms after it starts in a cluster',
  async (afterMs) => {
    const cluster = new SimulatedNodes({ segmentBytes: 16_384, auditIntervalMs: 500 });
    const [own, ...others] = cluster.nodes;
    const acknowledged: string[] = [];
    await cluster.pass(1_000, () => own.start({ replicationFactor: 1 }));
    await cluster.pass(100, () => lifeOf(own).storage.createShard(SHARD, { cleanup: 'keep' }));
    await appendFor(500 + afterMs, cluster, acknowledged);
    own.crash('power');
    await cluster.pass(1_000, () => {
      for (const node of others) node.start();
    });
    await cluster.pass(afterMs, () => own.start());
    own.crash('power');
    await cluster.pass(5_000, () => own.start());
    const before = acknowledged.length;
    await appendFor(1_000, cluster, acknowledged);
    expect(acknowledged.length).toBeGreaterThan(before);
    await cluster.pass(20_000, () => {}); // replicas are created
    own.crash('power');
    await cluster.pass(20_000, () => {});
    const found = await readAll(cluster);
    expect(acknowledged.filter((record) => !found.has(record))).toEqual([]);
  },
);

const RELAXED = { cleanup: 'keep', durability: { kind: 'relaxed', ms: 60_000, bytes: 1024 * 1024 } } as const;

it('a relaxed shard is replicated at startup, and reuses none of the offsets that a crash has lost', async () => {
  const cluster = new SimulatedNodes({ auditIntervalMs: 500 });
  const [own, ...others] = cluster.nodes;
  const append = (text: string) =>
    cluster.pass(100, () => writerOf(cluster, SHARD)?.running?.storage.append(SHARD, [{ payload: Buffer.from(text) }]));
  await cluster.pass(1_000, () => own.start({ replicationFactor: 1 }));
  await cluster.pass(100, () => lifeOf(own).storage.createShard(SHARD, RELAXED));
  await append('synced');
  await cluster.pass(61_000, () => {});
  await append('unsynced');
  own.crash('power');
  await cluster.pass(1_000, () => {
    for (const node of others) node.start();
  });
  await cluster.pass(20_000, () => own.start());
  await append('replicated');
  own.crash('power');
  await cluster.pass(20_000, () => {});
  expect(await readAll(cluster)).toEqual(new Set(['0:synced', '65537:replicated']));
});

it.each([0, 1, 2, 5, 20, 100, 1_000])(
  'a relaxed shard is converted under continuous appends, and loses nothing if the power fails %i ms later',
  async (afterMs) => {
    const cluster = new SimulatedNodes({ replicationFactor: 1, auditIntervalMs: 500 });
    const [own] = cluster.nodes;
    const acknowledged: string[] = [];
    const isConverted = async () => (await cluster.registryOf(own).findShard(SHARD))?.record.writer !== undefined;
    await cluster.pass(1_000, () => {
      for (const node of cluster.nodes) node.start();
    });
    await cluster.pass(100, () => lifeOf(own).storage.createShard(SHARD, RELAXED));
    await appendFor(200, cluster, acknowledged);
    expect(lifeOf(own).engine.shards.find(SHARD)?.log.commits.hasUnsynced).toBe(true);
    await updateReplicationPolicy(cluster.meta, () => ({ replicationFactor: 3 }));
    for (let ms = 0; ms < 3_000 && !(await isConverted()); ms++) await appendFor(1, cluster, acknowledged);
    expect(await isConverted()).toBe(true);
    await appendFor(afterMs, cluster, acknowledged);
    own.crash('power');
    await cluster.pass(20_000, () => own.start());
    await appendFor(200, cluster, acknowledged);
    own.crash('power');
    await cluster.pass(20_000, () => {});
    const found = await readAll(cluster);
    expect(acknowledged.filter((record) => !found.has(record))).toEqual([]);
  },
);

it('a damaged shard that only this node can continue also stays there', async () => {
  const cluster = new SimulatedNodes({ segmentBytes: 16_384 });
  const [own, ...others] = cluster.nodes;
  await cluster.pass(1_000, () => own.start({ replicationFactor: 1 }));
  await cluster.pass(100, () => lifeOf(own).storage.createShard(SHARD, { cleanup: 'keep' }));
  await appendFor(1_000, cluster, []);
  await cluster.pass(20_000, () => {}); // everything is in segment files
  await cluster.pass(5_000, () => lifeOf(own).engine.close());
  own.crash('process');
  const [{ disk, path } = { disk: undefined, path: '' }] = own.disks;
  await cluster.pass(1_000, async () => {
    const files = ((await disk?.list(`${path}/segments`)) ?? []).filter((name) => name.endsWith('.log')).sort();
    await disk?.remove(`${path}/segments/${files.at(-1)}`);
  });
  await cluster.pass(1_000, () => {
    for (const node of others) node.start();
  });
  await cluster.pass(5_000, () => own.start());
  const acknowledged: string[] = [];
  await appendFor(1_000, cluster, acknowledged);
  expect(acknowledged.length).toBeGreaterThan(10);
});
