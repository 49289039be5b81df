// Tests a two-node journal that continues with one node.

import { expect, it } from '@jest/globals';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

async function startTwo(leftAlone?: 'goes on') {
  const cluster = new SimulatedNodes(leftAlone ? { twoNodePolicy: 'continue' } : {});
  const [first, second] = cluster.nodes;
  await cluster.pass(2_000, () => {
    first.start();
    second.start();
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
    const two = await startTwo('goes on');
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
  const { cluster, first, second, append, payloads } = await startTwo('goes on');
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

it('waits for the other node by default', async () => {
  const { cluster, second, append } = await startTwo();
  expect(await append('both')).toBe(true);
  await cluster.pass(5_000, () => second.crash('power'));
  expect(await append('one')).toBe(false);
});
