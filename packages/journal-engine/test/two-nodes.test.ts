// Tests a two-node journal while one node is down.

import { expect, it } from '@jest/globals';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import { forgetJournalNode } from '../src/client/index.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

async function startTwo(options: ConstructorParameters<typeof SimulatedNodes>[0] = {}, running = 2) {
  const cluster = new SimulatedNodes(options, running + 1);
  const [first, second] = cluster.nodes;
  await cluster.pass(2_000, () => {
    for (const node of cluster.nodes.slice(0, running)) node.start();
  });
  await cluster.pass(1_000, () => lifeOf(first).storage.createShard(SHARD, { cleanup: 'keep' }));
  /** Returns whether the current writer acknowledged the record. */
  const append = async (text: string, waitMs = 30_000) => {
    for (const untilMs = cluster.world.nowMs + waitMs; cluster.world.nowMs < untilMs; ) {
      const writer = cluster.nodes.find(({ running }) => running?.engine.shards.find(SHARD));
      const records = [{ payload: Buffer.from(text) }];
      const result = await cluster.pass(
        2_000,
        () =>
          writer &&
          lifeOf(writer)
            .storage.append(SHARD, records)
            .catch(() => undefined),
      );
      if (result !== undefined) return true;
    }
    return false;
  };
  const payloads = async () => {
    const owner = cluster.nodes.find(({ running }) => running?.engine.shards.find(SHARD));
    const read = { from: 0 as Offset, maxRecords: 100, maxBytes: 10_000 };
    const page = await cluster.pass(10_000, () => owner && lifeOf(owner).storage.read(SHARD, read));
    return new Set(page?.records.map(({ payload }) => payload.toString()));
  };
  return { cluster, first, second, append, payloads };
}

it.each(['first', 'second'])(
  'continues when its %s node is down, and loses nothing when the nodes fail one after the other',
  async (name) => {
    const two = await startTwo({ twoNodePolicy: 'continue' });
    const { cluster, append, payloads } = two;
    const [gone, left] = name === 'first' ? [two.first, two.second] : [two.second, two.first];
    expect(await append('both')).toBe(true);
    await cluster.pass(5_000, () => gone.crash('power'));
    expect(await append('one')).toBe(true);
    await cluster.pass(60_000, () => gone.start());
    expect(await append('both again')).toBe(true);
    await cluster.pass(5_000, () => left.crash('power'));
    expect(await append('the other')).toBe(true);
    expect(await payloads()).toEqual(new Set(['both', 'one', 'both again', 'the other']));
  },
);

it('waits for the only disk that has the newest records', async () => {
  const { cluster, first, second, append, payloads } = await startTwo({ twoNodePolicy: 'continue' });
  await cluster.pass(5_000, () => first.crash('power'));
  expect(await append('one')).toBe(true);
  await cluster.pass(5_000, () => {
    second.crash('power');
    first.start();
  });
  expect(await append('nobody')).toBe(false);
  await cluster.pass(10_000, () => second.start());
  expect(await append('both')).toBe(true);
  const kept = await payloads();
  expect(kept.has('one') && kept.has('both')).toBe(true);
});

it.each([
  ['a crash', {}],
  ['a handover', {}],
  ['a crash', { isFactorCapped: true }],
  ['a handover', { isFactorCapped: true }],
])('waits for the other node after %s, with %j', async (how, options) => {
  const { cluster, second, append, payloads } = await startTwo(options);
  expect(await append('both')).toBe(true);
  if (how === 'a handover') await cluster.pass(10_000, () => lifeOf(second).engine.handOver());
  await cluster.pass(5_000, () => second.crash('power'));
  expect(await append('one')).toBe(false);
  await cluster.pass(10_000, () => second.start());
  expect(await append('both again')).toBe(true);
  expect([...(await payloads())]).toEqual(expect.arrayContaining(['both', 'both again']));
});

it('continues alone after the other node was unregistered without having stored anything', async () => {
  const { cluster, second, append } = await startTwo();
  await cluster.pass(10_000, () => lifeOf(second).engine.handOver(() => [2]));
  await cluster.pass(10_000, () => second.crash('power'));
  expect(await cluster.pass(10_000, () => forgetJournalNode(cluster.meta, 2))).toBe('forgotten');
  await cluster.pass(10_000, () => cluster.nodes[0].crash('power'));
  await cluster.pass(10_000, () => cluster.nodes[0].start());
  expect(await append('one')).toBe(true);
});

it.each([2, 4])('with factor %i, a new node lets a takeover do without the lost half of the nodes', async (factor) => {
  const { cluster, first, append, payloads } = await startTwo({ replicationFactor: factor }, factor);
  expect(await append('all')).toBe(true);
  const lost = cluster.nodes.slice(0, factor / 2);
  expect(first.running?.engine.shards.find(SHARD)).toBeDefined();
  await cluster.pass(5_000, () => lost.map((node) => node.crash('power')));
  expect(await append('half')).toBe(false);
  await cluster.pass(5_000, () => cluster.nodes.at(-1)?.start());
  expect(await append('with the new node')).toBe(true);
  expect([...(await payloads())]).toEqual(expect.arrayContaining(['all', 'with the new node']));
  for (const { replicas } of await cluster.segments())
    expect(replicas.filter(({ node }) => node > factor / 2)).toHaveLength(factor / 2 + 1);
});

it('the empty disk of a new node does not determine the end of a segment', async () => {
  const { cluster, first, second, append, payloads } = await startTwo({ replicationFactor: 2 });
  expect(await append('both')).toBe(true);
  await cluster.pass(5_000, () => [first, second].map((node) => node.crash('power')));
  await cluster.pass(5_000, () => cluster.nodes[2].start());
  expect(await append('nobody')).toBe(false);
  await cluster.pass(5_000, () => second.start());
  expect(await append('two again')).toBe(true);
  expect([...(await payloads())]).toEqual(expect.arrayContaining(['both', 'two again']));
});

it('a handover with factor 2 does not wait for a copy of the open segment on a third node', async () => {
  const { cluster, first, append } = await startTwo({ replicationFactor: 2 });
  expect(await append('both')).toBe(true);
  await cluster.pass(2_000, () => cluster.nodes[2].start());
  const [open] = await cluster.segments();
  await cluster.pass(1_000, () => lifeOf(first).engine.handOver());
  const [closed] = await cluster.segments();
  expect([closed?.state, closed?.replicas.length]).toEqual(['closed', open?.replicas.length]);
});
