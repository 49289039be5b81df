// Tests what must be durable or rejected between the steps of checkpoints, fences and replica repair.

import { expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { parseOffset, parseShardId } from '@robustmq/storage-adapter';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { texts } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const diskOf = (node: SimJournalNode) => at(lifeOf(node).engine.disks.all, 0);

/** Three nodes, of which the first has written one record. */
async function clusterWithRecord() {
  const cluster = new SimulatedNodes();
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage, engine } = lifeOf(cluster.nodes[0]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => storage.append(SHARD, texts('a')));
  const { epoch } = at(await cluster.segments(), 0);
  const key = { shardUid: engine.shards.get(SHARD).log.uid, epoch, baseOffset: 0 };
  const fence = (node: SimJournalNode, writerEpoch: number) =>
    cluster.pass(100, () => diskOf(node).store.fence({ ...key, writerEpoch }));
  return { cluster, epoch, fence };
}

it('records survive a power loss right after the checkpoint that released their WAL frames', async () => {
  const cluster = new SimulatedNodes({ replicationFactor: 1 });
  const [node] = cluster.nodes;
  await cluster.pass(1_000, () => node.start());
  await cluster.pass(1_000, () => lifeOf(node).storage.createShard(SHARD, { cleanup: 'keep' }));
  const expected: string[] = [];
  for (let round = 0; round < 10; round++) {
    await cluster.pass(100, async () => {
      await lifeOf(node).storage.append(SHARD, texts(`r${round}`));
      expected.push(`r${round}`);
      await diskOf(node).flusher.checkpoint();
      node.crash('power');
    });
    await cluster.pass(1_000, () => node.start());
  }
  const all = { from: parseOffset(0), maxRecords: 100, maxBytes: 1000 };
  const page = await cluster.pass(1_000, () => lifeOf(node).storage.read(SHARD, all));
  expect(expected).toHaveLength(10);
  expect(page?.records.map(({ payload }) => String(payload))).toEqual(expected);
});

it("the writer's own disk votes with the committed length, so that a takeover can detect lost records", async () => {
  const { cluster, epoch, fence } = await clusterWithRecord();
  const vote = await fence(cluster.nodes[0], epoch + 1);
  if (vote?.kind !== 'vote') throw new TypeError(`no vote: ${vote?.kind}`);
  expect([vote.endOffset, vote.committedBytes]).toEqual([1, vote.bytes]);
});

it('a fence survives a checkpoint and a restart', async () => {
  const { cluster, epoch, fence } = await clusterWithRecord();
  const follower = cluster.nodes[1];
  await fence(follower, epoch + 10);
  await cluster.pass(100, () => diskOf(follower).flusher.checkpoint());
  follower.crash('power');
  await cluster.pass(500, () => follower.start());
  expect(await fence(follower, epoch + 5)).toMatchObject({ kind: 'higher-epoch' });
});

it('a takeover that meets a higher epoch at one replica closes nothing, although a quorum has voted', async () => {
  const { cluster, epoch, fence } = await clusterWithRecord();
  await fence(cluster.nodes[2], epoch + 100);
  await cluster.pass(500, () => lifeOf(cluster.nodes[1]).engine.replication.queue.add(SHARD));
  expect(await cluster.segments()).toMatchObject([{ epoch, state: 'open' }]);
});
