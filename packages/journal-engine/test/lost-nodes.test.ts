// Tests the permanent loss of nodes and their disks. The survivors continue with their own data.

import { afterEach, expect, it } from '@jest/globals';
import type { Offset, ShardId } from '@robustmq/storage-adapter';
import { declareNodesLost, lostRanges } from '../src/client/index.js';
import { OFFSETS_OF_SEGMENT_MAX } from '../src/lost-nodes/restored-offset.js';
import { RealNodes, until } from './real-nodes.js';
import { Records } from './records.js';
import { texts } from './simulated-journal.js';

const QUICK = { segmentBytes: 2048, auditIntervalMs: 200, livenessMs: 1_000, diskReserveBytes: 0 };

let nodes: RealNodes;
afterEach(() => nodes.close());

/** Returns the nodes that have the open segment of the only shard. */
async function nodesOfOpen(): Promise<readonly number[]> {
  const { kvs } = await nodes.meta.range({ prefix: 'journal/segments/' });
  const newest = kvs.at(-1);
  return newest ? JSON.parse(newest.value.toString()).replicas.map(({ node }: { node: number }) => node) : [];
}

it('one disk of three serves all its data; new nodes get replicas, and then any node may fail', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shard = await nodes.journalOf(2).storage.createShard('s', { cleanup: 'keep' });
  const records = new Records(shard);
  await records.append(nodes, 60);
  await records.untilStoredOn(nodes, 1); // the quorum may not include it
  await nodes.wipe(2);
  await nodes.wipe(3);

  const meta = nodes.meta.connect();
  const report = await declareNodesLost(meta, { nodes: [2, 3], survivor: 1, nowMs: 1_797_000_000_000 });
  expect(report).toMatchObject({ lost: [], isDone: true });
  records.allowHole();
  await records.append(nodes, 10);
  expect(await records.refused(nodes)).toEqual(new Map());
  expect(await nodesOfOpen()).toEqual([1]);

  await nodes.start(4);
  await nodes.start(5);
  await until(async () => (await nodesOfOpen()).length === 3);
  await until(async () => (await nodes.copies()).every(({ record }) => record.replicas.length === 3));
  await nodes.wipe(1);
  await records.append(nodes, 10);
  expect(await records.refused(nodes)).toEqual(new Map());
});

it('offsets that lost disks may have had beyond the end of the surviving disk are reported, and not reused', async () => {
  nodes = await RealNodes.start([1, 2, 3], { ...QUICK, livenessMs: 60_000 }); // no replica set shrinks earlier
  const shard = await nodes.journalOf(1).storage.createShard('s', { cleanup: 'keep' });
  await new Records(shard).append(nodes, 3);
  await Promise.all([nodes.wipe(2), nodes.wipe(3)]);
  await declareNodesLost(nodes.meta.connect(), { nodes: [2, 3], survivor: 1, nowMs: 1_797_000_000_000 });
  const { firstOffset } = await nodes.ask(shard, (storage) => storage.append(shard, texts('new')));
  expect(firstOffset).toBe(3 + OFFSETS_OF_SEGMENT_MAX);
  expect(await firstFrom(shard, 3)).toBe(firstOffset);
  expect(await lostRanges(nodes.meta.connect())).toMatchObject([{ shard, from: 3, end: 'unknown', isPossible: true }]);
});

it('a disk that was declared lost is rejected when it returns', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shard = await nodes.journalOf(1).storage.createShard('s', { cleanup: 'keep' });
  await new Records(shard).append(nodes, 3);
  await nodes.stop(2);
  await nodes.stop(3);
  await declareNodesLost(nodes.meta.connect(), { nodes: [2, 3], survivor: 1, nowMs: 1_797_000_000_000 });
  await expect(nodes.start(3)).rejects.toMatchObject({ code: 'DISK_GIVEN_UP' });
  await nodes.wipe(3);
  await nodes.start(3);
});

it('a node that was declared lost while unreachable stops using its disk, and reports why', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  await nodes.journalOf(1).storage.createShard('s', { cleanup: 'keep' });
  const meta = nodes.meta.connect();
  const live = await meta.get('journal/live/3');
  await declareNodesLost(meta, { nodes: [3], survivor: 1, nowMs: 1_797_000_000_000 });
  await meta.revokeLease(live?.lease ?? ''); // as if it had expired
  await until(async () => nodes.journalOf(3).status.kind === 'failed');
  expect(nodes.journalOf(3).status).toMatchObject({ cause: { code: 'DISK_GIVEN_UP' } });
  await until(async () => (await meta.get('journal/live/3')) === undefined);
  expect(nodes.journalOf(1).status.kind).toBe('writable');
});

it('records that only lost disks had become a gap that readers skip, and appends continue after it', async () => {
  nodes = await RealNodes.start([1, 2, 3, 4], QUICK);
  const shards = await Promise.all(
    ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => nodes.journalOf(1).storage.createShard(name, { cleanup: 'keep' })),
  );
  for (const shard of shards) await new Records(shard).append(nodes, 30);
  for (const node of [1, 2, 3]) await nodes.wipe(node);
  const meta = nodes.meta.connect();
  const { isDone } = await declareNodesLost(meta, { nodes: [1, 2, 3], survivor: 4, nowMs: 1_797_000_000_000 });
  expect(isDone).toBe(true);
  const lost = await lostRanges(meta);
  expect(lost.length).toBeGreaterThan(0);
  for (const shard of shards) {
    const { firstOffset } = await nodes.ask(shard, (storage) => storage.append(shard, texts('new')));
    expect(await firstFrom(shard, 0)).toBeDefined();
    const ranges = lost.filter((range) => range.shard === shard);
    for (const { from, to } of ranges) expect(await firstFrom(shard, from)).toBeGreaterThanOrEqual(to);
    expect(await firstFrom(shard, firstOffset)).toBe(firstOffset);
  }
});

/** Returns the first offset that a reader gets when it resumes at `from`. */
async function firstFrom(shard: ShardId, from: number): Promise<number | undefined> {
  const options = { from: from as Offset, maxRecords: 1, maxBytes: 1024 }; // within the shard
  const { records } = await nodes.ask(shard, (storage) => storage.read(shard, options));
  return records[0]?.offset;
}
