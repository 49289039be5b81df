// Tests a live follower with a full disk. The other nodes write their shards without it.

import { expect, it, jest } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const RESERVE_BYTES = 1_000_000;

it('a segment rolls once for a disk that was full, and only after that disk has space again', async () => {
  const cluster = new SimulatedNodes({ diskReserveBytes: RESERVE_BYTES, diskCheckIntervalMs: 100 });
  const [, , full] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage } = lifeOf(cluster.nodes[0]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  const appendFor = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      const payload = Buffer.from('a');
      expect(await cluster.pass(1_000, () => storage.append(SHARD, [{ payload }]))).toBeDefined();
    }
    return (await cluster.segments()).map(({ replicas }) => replicas.map(({ node }) => node));
  };
  expect(await appendFor(5)).toEqual([[1, 2, 3]]);
  for (const { disk } of full.disks) disk.capacityBytes = disk.usedBytes + RESERVE_BYTES / 2;
  expect(await appendFor(60)).toEqual([[1, 2, 3]]);
  for (const { disk } of full.disks) disk.capacityBytes = Number.POSITIVE_INFINITY;
  const inBoth = [1, 2, 3]; // the first one was copied there
  expect(await appendFor(60)).toEqual([inBoth, inBoth]);
});

it('data for which no follower has a reserve left is resent with backoff, and arrives once there is space', async () => {
  const cluster = new SimulatedNodes({ diskReserveBytes: RESERVE_BYTES, diskCheckIntervalMs: 100 });
  const [writer, ...others] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage } = lifeOf(writer);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  const disks = others.flatMap((node) => node.disks.map(({ disk }) => disk));
  for (const disk of disks) disk.capacityBytes = disk.usedBytes + RESERVE_BYTES / 4;
  await cluster.pass(1_000, () => {});
  const stores = others.flatMap((node) => lifeOf(node).engine.disks.all.map(({ store }) => store));
  const sent = stores.map((store) => jest.spyOn(store, 'append'));
  let isKept = false;
  await cluster.pass(30_000, async () => {
    await storage.append(SHARD, [{ payload: Buffer.from('a') }], { priority: 'reclaim' });
    isKept = true;
  });
  expect(isKept).toBe(false);
  for (const { mock } of sent) expect(mock.calls.length).toBeLessThan(50);
  for (const disk of disks) disk.capacityBytes = Number.POSITIVE_INFINITY;
  await cluster.pass(3_000, () => {});
  expect(isKept).toBe(true);
});

it('a full follower soon deletes its part of a segment that was closed without it and trimmed', async () => {
  const cluster = new SimulatedNodes({ diskReserveBytes: RESERVE_BYTES, diskCheckIntervalMs: 100 });
  const [writer, , full] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage, engine } = lifeOf(writer);
  const append = () => storage.append(SHARD, [{ payload: Buffer.alloc(RESERVE_BYTES) }]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(11_000, append);
  await cluster.pass(1_000, async () => {
    for (const { flusher } of lifeOf(full).engine.disks.all) await flusher.shrinkWal();
    for (const { disk } of full.disks) disk.capacityBytes = disk.usedBytes + 0.9 * RESERVE_BYTES;
  });
  await cluster.pass(10_000, append);
  await cluster.pass(1_000, async () => {
    await engine.replication.replicator.roll(await engine.present(SHARD));
    await storage.trim(SHARD, 2);
  });
  expect(lifeOf(full).engine.disks.status.kind).toBe('read-only');
  await cluster.pass(40_000, () => {});
  expect(lifeOf(full).engine.disks.status.kind).toBe('writable');
});
