// Tests processes that pause and resume, as in a live migration of their machine.

import { expect, it } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const STANDSTILL_MS = 8_000;

it.each([
  ['the writer', ({ nodes }: SimulatedNodes) => [nodes[0]]],
  ['every node', ({ nodes }: SimulatedNodes) => nodes],
])('a segment keeps its disks after %s paused with records in flight', async (_who, still) => {
  const cluster = new SimulatedNodes({ livenessMs: 60_000 });
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage, engine } = lifeOf(cluster.nodes[0]);
  const append = () => storage.append(SHARD, [{ payload: Buffer.from('a') }]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, append);
  let kept = 0;
  await cluster.pass(0.2, () => {
    void append().then(() => kept++);
  });
  expect(kept).toBe(0);
  for (const { host } of still(cluster)) host.pausedUntilMs = cluster.world.nowMs + STANDSTILL_MS;
  await cluster.pass(STANDSTILL_MS + 2_000, () => {});
  expect(kept).toBe(1);
  expect([...engine.replication.replicator.quorums].map(({ isUnderReplicated }) => isUnderReplicated)).toEqual([false]);
  expect((await cluster.segments()).map(({ replicas }) => replicas.length)).toEqual([3]);
});
