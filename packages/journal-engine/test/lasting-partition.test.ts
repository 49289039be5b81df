// A partition between journal nodes that lasts. Each node writes a shard.

import { expect, it } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

async function started(count: number) {
  const cluster = new SimulatedNodes({}, count);
  const shards = cluster.nodes.map(({ id }) => parseShardId(`s${id}`));
  await cluster.pass(3_000, () => cluster.nodes.map((node) => node.start()));
  for (const node of cluster.nodes)
    await cluster.pass(200, () => lifeOf(node).storage.createShard(parseShardId(`s${node.id}`), { cleanup: 'keep' }));
  const append = (shard: (typeof shards)[number]) => {
    const epochOn = (node: (typeof cluster.nodes)[number]) =>
      lifeOf(node).engine.shards.find(shard)?.registration.current.record.epoch ?? -1;
    const writer = cluster.nodes.reduce((one, other) => (epochOn(other) > epochOn(one) ? other : one));
    return lifeOf(writer)
      .storage.append(shard, [{ payload: Buffer.from('a message') }])
      .then(
        () => true,
        () => false,
      );
  };
  const publish = async () => (await cluster.pass(500, () => Promise.all(shards.map(append))))?.every(Boolean);
  /** Publishes every ten seconds, and returns the segments. */
  const run = async (minutes: number) => {
    for (let left = 6 * minutes; left > 0; left--) {
      await publish();
      await cluster.pass(9_500, () => {});
    }
    return await cluster.segments();
  };
  return { cluster, publish, run };
}

it.each([
  { nodes: 3, minutes: 60, cuts: ['1>2'] },
  { nodes: 3, minutes: 2, cuts: ['1>2', '1>3'] },
  { nodes: 4, minutes: 2, cuts: ['1>2', '3>4'] },
])('adds no segments once placement avoids it, and is repaired afterwards: %j', async ({ nodes, minutes, cuts }) => {
  const { cluster, publish, run } = await started(nodes);
  cluster.network.cut((from, to) => cuts.includes(`${from}>${to}`));
  const settled = await run(2);
  const rolledByAge = nodes * Math.floor(minutes / 60);
  expect(await run(minutes)).toHaveLength(settled.length + rolledByAge);
  if (cuts.length === 1) expect(settled.filter(({ replicas }) => replicas.length < 3)).toEqual([]);
  expect(await publish()).toBe(true);
  cluster.network.cut(() => false);
  expect((await run(2)).filter(({ replicas }) => replicas.length < 3)).toEqual([]);
  expect(await publish()).toBe(true);
});

it('rolls ever more rarely if a node responds to probes, but receives no records', async () => {
  const { cluster, run } = await started(3);
  Object.assign(cluster.network.service(3) ?? {}, { accept: () => ({ receive: () => {}, ended: () => {} }) });
  const settled = await run(6);
  expect(settled.length).toBeGreaterThan(3);
  expect((await run(5)).length - settled.length).toBeLessThanOrEqual(2);
});
