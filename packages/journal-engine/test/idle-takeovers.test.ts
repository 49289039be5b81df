import { expect, it } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

it('an idle shard that moves between nodes leaves nothing on them', async () => {
  const cluster = new SimulatedNodes({ rebalanceDelayMs: 600_000 });
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const shard = parseShardId('s');
  await cluster.pass(1_000, () => lifeOf(cluster.nodes[0]).storage.createShard(shard, { cleanup: 'keep' }));
  const engines = cluster.nodes.map((node) => lifeOf(node).engine);
  for (const { replication } of [...engines, ...engines]) await cluster.pass(2_000, () => replication.queue.add(shard));
  const copies = () => engines.map(({ disks }) => [...disks.copies()].length);
  expect(Math.min(...copies())).toBeGreaterThan(3);
  for (const { replication } of engines) await cluster.pass(1_000, () => replication.removal.sweep());
  expect(copies()).toEqual([0, 0, 1]); // the last one writes it
});
