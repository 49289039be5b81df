// Tests replicas of closed segments, and disks that cannot accept them.

import { expect, it, jest } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import type { JournalDisk } from '../src/disk/journal-disk.js';
import type { JournalOptions } from '../src/model/options.js';
import { segmentFileName } from '../src/segment/segment.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

/** Creates a closed segment on two nodes, for the third node to copy. */
async function closedSegment({ bytes = 4096, ...options }: Partial<JournalOptions> & { readonly bytes?: number } = {}) {
  const standard = { replicationFactor: 2, segmentBytes: 1024, retentionIntervalMs: 100 };
  const cluster = new SimulatedNodes({ ...standard, ...options });
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage, engine } = lifeOf(cluster.nodes[0]);
  const uid = await cluster.pass(1_000, async () => {
    await storage.createShard(SHARD, { cleanup: 'keep' });
    return engine.shards.find(SHARD)?.log.uid;
  });
  await cluster.pass(1_000, () => storage.append(SHARD, [{ payload: Buffer.alloc(bytes) }]));
  await cluster.pass(1_000, () => {});
  const record = (await cluster.segments()).find(({ state }) => state === 'closed');
  if (!record || uid === undefined) throw new Error('no segment was closed');
  const other = cluster.nodes.find(({ id }) => !record.replicas.some(({ node }) => node === id)) ?? cluster.nodes[2];
  const { copier, state, files } = lifeOf(other).engine.disks.all[0] as JournalDisk; // it has one directory
  const fetch = () => cluster.pass(5_000, () => copier.fetch({ shardUid: uid, record, sources: record.replicas }));
  return { cluster, record, uid, fetch, copier, state, files, other };
}

it('a disk that accepts no records accepts no replicas until there is space', async () => {
  const { fetch, copier, state } = await closedSegment();
  state.becomeReadOnly('there is too little space');
  expect(await fetch()).toMatchObject({ kind: 'failed', reason: expect.stringContaining('too little space') });
  expect(copier.copiedBytes).toBe(0);
  state.becomeWritable();
  expect(await fetch()).toEqual({ kind: 'done' });
});

it('a replica whose digest differs from the metadata is discarded', async () => {
  const { cluster, record, uid, copier, files } = await closedSegment();
  const request = { shardUid: uid, record: { ...record, digest: (record.digest ?? 0) ^ 1 }, sources: record.replicas };
  expect(await cluster.pass(5_000, () => copier.fetch(request))).toEqual({ kind: 'corrupt' });
  expect(await files.list()).toEqual([]);
});

it('a replica that was reported complete is not removed while the metadata may still come to name it', async () => {
  const { cluster, record, uid, copier } = await closedSegment();
  const name = { ...record, shardUid: uid };
  const outcomes = await cluster.pass(5_000, async () => {
    await copier.fetch({ shardUid: uid, record, sources: record.replicas });
    const whileReported = await copier.remove(name, async () => {});
    copier.takeBack(name);
    return [whileReported, await copier.remove(name, async () => {})];
  });
  expect(outcomes).toEqual([false, true]);
});

it('a replica that did not fit is removed completely', async () => {
  const { fetch, files, other } = await closedSegment();
  for (const { disk } of other.disks) disk.failNext('write', { code: 'ENOSPC', writtenBytes: 100 });
  expect(await fetch()).toMatchObject({ kind: 'failed' });
  expect(await files.list()).toEqual([]);
});

it('a replica whose copy outlasts the request counts once it is complete', async () => {
  const options = { requestTimeoutMs: 100, auditIntervalMs: 100, repairGraceMs: 0, livenessMs: 1_000 };
  const { cluster, record, other } = await closedSegment({ bytes: 8 * 2 ** 20, ...options });
  const { host, disks } = other;
  for (const { disk } of disks) disk.before = () => cluster.world.passed(50, { host, source: 'disk' });
  const isHolder = ({ id }: { readonly id: number }) => record.replicas.some(({ node }) => node === id);
  cluster.nodes.findLast(isHolder)?.crash('process');
  await cluster.pass(60_000, () => {});
  const found = (await cluster.segments()).find(({ epoch }) => epoch === record.epoch);
  expect(found?.replicas.map(({ node }) => node)).toContain(other.id);
});

it.each(['with a tombstone', 'that came too late for one'])(
  'a local replica of a segment that belongs only in the object store is removed, one %s',
  async (which) => {
    const { cluster, record, fetch, files, other } = await closedSegment();
    const { removal } = lifeOf(other).engine.replication;
    expect(await fetch()).toEqual({ kind: 'done' });
    const [name = ''] = await files.list();
    const registry = cluster.registryOf(other);
    await cluster.pass(5_000, async () => {
      const shard = await registry.findShard(SHARD);
      const from = shard && (await registry.findSegment(shard.record.uid, record.epoch));
      if (!from) throw new Error('the segment is gone');
      const to = { ...from.record, tier: { objects: 'o', partBytes: 1 }, replicas: [] };
      const tombstones = which === 'with a tombstone' ? [{ node: other.id, file: name }] : [];
      expect(await registry.changeSegment({ shard, from, to, tombstones })).toBe(true);
      if (tombstones.length === 0) await removal.sweep();
      await removal.removeTombstoned();
    });
    expect(await files.list()).toEqual([]);
  },
);

it('a replica whose shard was deleted during the copy is removed when the copy completes', async () => {
  const { cluster, fetch, files, other } = await closedSegment();
  const { removal } = lifeOf(other).engine.replication;
  const registry = cluster.registryOf(other);
  const move = files.move.bind(files);
  jest.spyOn(files, 'move').mockImplementationOnce(async (from, to) => {
    const shard = await registry.findShard(SHARD);
    if (shard) await registry.deleteShard(shard);
    await removal.removeTombstoned();
    await move(from, to);
    expect(await files.list()).toHaveLength(1);
  });
  expect(await fetch()).toEqual({ kind: 'done' });
  await cluster.pass(5_000, () => removal.removeTombstoned());
  expect(await files.list()).toEqual([]);
  expect(await registry.tombstones()).toEqual([]);
});

it('a replica that was never listed is removed, and an earlier report from its disk can no longer list it', async () => {
  const { cluster, record, fetch, files, other } = await closedSegment();
  const { removal } = lifeOf(other).engine.replication;
  const registry = cluster.registryOf(other);
  const { copies } = registry;
  const life = await cluster.pass(1_000, () => copies.instanceOf(other.id));
  expect(await fetch()).toEqual({ kind: 'done' });
  await cluster.pass(5_000, async () => {
    await removal.sweep(); // until now it could still have been listed
    const shard = await registry.findShard(SHARD);
    const from = shard && (await registry.findSegment(shard.record.uid, record.epoch));
    const replicas = [...record.replicas, { node: other.id, incarnation: other.disks[0]?.incarnation ?? '' }];
    if (!from || !life) throw new Error('the segment is gone');
    expect(await copies.swap(shard.record.uid, from, { replicas, life })).toBe(false);
    await removal.sweep();
    await removal.removeTombstoned();
  });
  expect(await files.list()).toEqual([]);
});

it.each(['while it runs', 'after a restart'])(
  'a stale tombstone does not delete a listed replica, %s',
  async (when) => {
    const { cluster, record, uid } = await closedSegment();
    const holder = cluster.nodes.find(({ id }) => id === record.replicas.at(-1)?.node) ?? cluster.nodes[0];
    const file = segmentFileName({ ...record, shardUid: uid });
    const registry = cluster.registryOf(holder);
    if (when === 'after a restart') {
      holder.crash('process');
      await cluster.pass(1_000, () => holder.start());
    }
    const { disks, replication } = lifeOf(holder).engine;
    await cluster.pass(1_000, async () => {
      await disks.flush();
      await registry.addTombstones([{ node: holder.id, file }]);
      await replication.removal.removeTombstoned();
    });
    expect(await disks.all[0]?.files.list()).toContain(file);
    expect(await registry.tombstones()).toEqual([]);
  },
);
