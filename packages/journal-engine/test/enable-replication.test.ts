// Tests a formerly standalone node that starts in a cluster, so that its shards must be replicated.

import { expect, it } from '@jest/globals';
import { type Offset, parseShardId, type ShardId } from '@robustmq/storage-adapter';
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

it('a shard that may lose its tail in a crash stays on the single disk', async () => {
  const cluster = new SimulatedNodes();
  const [own, ...others] = cluster.nodes;
  const durability = { kind: 'relaxed', ms: 100, bytes: 1024 * 1024 } as const;
  await cluster.pass(1_000, () => own.start({ replicationFactor: 1 }));
  await cluster.pass(100, () => lifeOf(own).storage.createShard(SHARD, { cleanup: 'keep', durability }));
  await cluster.pass(1_000, () => lifeOf(own).storage.append(SHARD, [{ payload: Buffer.from('a') }]));
  own.crash('process');
  await cluster.pass(5_000, () => {
    for (const node of [own, ...others]) node.start();
  });
  expect(await readAll(cluster)).toEqual(new Set(['0:a']));
  expect((await cluster.segments()).map(({ replicas }) => replicas.map(({ node }) => node))).toEqual([[1], [1]]);
});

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
