// Tests resending more data to a follower than fits in one message.

import { expect, it } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const RECORDS = 200;

it('a shard continues if all the data that its quorum lacks was lost with a stream', async () => {
  const cluster = new SimulatedNodes();
  const [writer, , gone] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage, engine } = lifeOf(writer);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  const append = () => storage.append(SHARD, [{ payload: Buffer.alloc(300) }]);
  await cluster.pass(1_000, append);
  gone.crash('process');
  cluster.network.cut(() => true);
  let kept = 0;
  for (let i = 0; i < RECORDS; i++)
    await cluster.pass(1, () => {
      void append().then(() => kept++);
    });
  expect(kept).toBe(0);
  cluster.network.heal();
  await cluster.pass(2_000, () => {});
  expect(kept).toBe(RECORDS);
  expect([...engine.replication.replicator.pushes].map(({ owedBytes }) => owedBytes)).toContain(0);
});
