import { expect, it } from '@jest/globals';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

it('Idle nodes write no metadata, and still consider each other live', async () => {
  const cluster = new SimulatedNodes();
  await cluster.pass(10_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const before = await cluster.revision();
  await cluster.pass(20_000, () => {});
  expect(await cluster.revision()).toBe(before);
  await cluster.pass(5_000, () => lifeOf(cluster.nodes[0]).storage.createShard('s', { cleanup: 'keep' }));
  expect((await cluster.segments()).map(({ replicas }) => replicas.length)).toEqual([3]);
});
