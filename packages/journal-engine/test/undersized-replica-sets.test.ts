// Tests segments that were opened while a node was offline, and therefore have too few replicas.

import { beforeEach, expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import type { NodeMode } from '../src/model/meta-records.js';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

let cluster: SimulatedNodes;
beforeEach(() => {
  cluster = new SimulatedNodes();
});

/** The first two nodes acknowledge one record while the third is offline. */
async function appendOnTwo(mode: NodeMode = 'serves') {
  const [other, writer, late] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  await cluster.pass(1_000, () => lifeOf(late).engine.replication.setMode(mode));
  await cluster.pass(15_000, () => late.crash('power'));
  await cluster.pass(1_000, () => lifeOf(writer).storage.createShard(SHARD, { cleanup: 'keep' }));
  const records = [{ payload: Buffer.from('acknowledged') }];
  expect(await cluster.pass(1_000, () => lifeOf(writer).storage.append(SHARD, records))).toBeDefined();
  expect(await holders(0)).toEqual([2, 1]);
  return { other, writer, late };
}

async function holders(segment: number) {
  return (await cluster.segments())[segment]?.replicas.map(({ node }) => node);
}

async function untilClosed() {
  await until(async () => (await cluster.segments()).some(({ state }) => state === 'closed'), {
    step: () => cluster.pass(1, () => {}),
  });
}

async function payloads() {
  const read = { from: 0 as Offset, maxRecords: 1, maxBytes: 1_000 };
  const owner = cluster.nodes.find(({ running }) => running?.engine.shards.find(SHARD));
  const page = await cluster.pass(10_000, () => owner && lifeOf(owner).storage.read(SHARD, read));
  return page?.records.map(({ payload }) => payload.toString());
}

const loseDisks = (node: SimJournalNode) => {
  node.crash('power');
  for (const disk of node.disks) node.swapDisk(disk);
};

it('lose no acknowledged record with one disk, even while the other is offline', async () => {
  const { other, writer, late } = await appendOnTwo();
  await cluster.pass(1, () => {
    writer.crash('power');
    late.start();
  });
  await untilClosed();
  await cluster.pass(120_000, () => {
    loseDisks(other);
    other.start();
    writer.start();
  });
  expect(await payloads()).toEqual(['acknowledged']);
});

it('are not closed on one disk while the other one is slow', async () => {
  const { other, writer, late } = await appendOnTwo();
  await cluster.pass(1, () => lifeOf(writer).engine.replication.setMode('drains'));
  writer.stallDisk(2_500);
  await untilClosed();
  expect((await holders(0))?.toSorted()).toEqual([1, 2]);
  await cluster.pass(120_000, () => {
    loseDisks(other);
    late.start();
  });
  expect(await payloads()).toEqual(['acknowledged']);
});

it('are closed with a replica on the new disk of a node that lost its old one', async () => {
  const { other, writer } = await appendOnTwo();
  await cluster.pass(1, () => {
    loseDisks(writer);
    writer.start();
  });
  await untilClosed();
  expect((await holders(0))?.toSorted()).toEqual([1, 2]);
  await cluster.pass(120_000, () => loseDisks(other));
  await cluster.pass(10_000, () => other.start());
  expect(await payloads()).toEqual(['acknowledged']);
});

it('are closed with a replica on a draining node if there is no other node', async () => {
  const { writer, late } = await appendOnTwo('drains');
  await cluster.pass(10_000, () => late.start());
  expect(await holders(0)).toEqual([2, 1]);
  writer.crash('power');
  await untilClosed();
  expect(await holders(0)).toEqual([1, 3]);
});
