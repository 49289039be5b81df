// Tests how the auditor handles an under-replicated segment.

import { beforeEach, expect, it, jest } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { ReReplicationController } from '../src/cluster/re-replication-controller.js';
import { encodeRecord, JOURNAL_KEYS, type Replica, type SegmentRecord } from '../src/model/meta-records.js';
import { noPeers, type ReplicaReply, type ReplicaRequest } from '../src/model/replica-transport.js';
import { JournalMetadataStore } from '../src/registry/journal-metadata-store.js';
import { NodeListCache } from '../src/registry/node-list-cache.js';
import { ReplicaClient } from '../src/replica/replica-client.js';

const clock = new ManualClock();
const closed: SegmentRecord = {
  epoch: 1,
  state: 'closed',
  base: 0,
  end: 5,
  bytes: 500,
  digest: 1,
  generation: 0,
  replicas: [1, 2, 3].map((node) => ({ node, incarnation: 'a' })),
};
const stored: SegmentRecord = { ...closed, tier: { objects: 'segments/1', partBytes: 1000 } };

let meta: MemoryMeta;
beforeEach(() => {
  meta = createMemoryMeta({ clock });
});

interface Disk {
  readonly incarnation: string;
  readonly full?: true;
}

/** No peer responds. */
const silent = { ...noPeers, call: () => Promise.reject(new Error('no answer in time')) };

/** Creates an auditor on node 1, for a journal with one segment and the given current disks. */
async function auditorOf(segment: SegmentRecord, disks: readonly Disk[], repairBytesPerSecond = 1e9) {
  const client = meta.connect();
  const registry = new JournalMetadataStore(client, 1);
  const shard = { name: 's', config: { cleanup: 'keep' }, epoch: 1, logStart: 0, replication: 3 } as const;
  const created = await registry.createShard({ ...shard, writer: { node: 2, token: 't' } }, segment);
  for (const [at, disk] of disks.entries()) {
    const live = { ...disk, freeBytes: 1e12, leads: 0 };
    await client.put(JOURNAL_KEYS.node(at + 1), encodeRecord({ incarnation: disk.incarnation }));
    await client.put(JOURNAL_KEYS.liveNode(at + 1), encodeRecord(live));
  }
  await client.put(JOURNAL_KEYS.auditor, Buffer.from('1'));
  const directory = new NodeListCache(client);
  await directory.load();
  const handle = jest.fn(
    async (_to: Replica, _request: ReplicaRequest): Promise<ReplicaReply> => ({ kind: 'unknown' }),
  );
  const server = { handle, accept: () => ({ receive: () => {}, ended: () => {} }) };
  const access = new ReplicaClient({ node: 1, clock, server, transport: silent, timeoutMs: 1 });
  const options = { nodeId: 1, auditIntervalMs: 10_000, repairGraceMs: 1, rebalanceDelayMs: 0, repairBytesPerSecond };
  const logger = { ...nullLogger, error: jest.fn() };
  const auditor = new ReReplicationController(options, { clock, logger, meta: client, registry, directory, access });
  const addShard = (name: string, segment: SegmentRecord) =>
    registry.createShard({ ...shard, name, writer: { node: 2, token: 't' } }, segment);
  return { auditor, registry, uid: created?.record.uid ?? 0, handle, directory, logger, addShard };
}

/** Returns the disks of the segment in the metadata after one round. */
async function audited(segment: SegmentRecord, disks: readonly string[]): Promise<readonly Replica[] | undefined> {
  const { auditor, registry, uid } = await auditorOf(
    segment,
    disks.map((incarnation) => ({ incarnation })),
  );
  await auditor.runRound();
  await auditor.repair();
  return (await registry.findSegment(uid, 1))?.record.replicas;
}

it('leaves a segment to the object store when all its disks were replaced', async () => {
  expect(await audited(stored, ['b', 'b', 'b'])).toEqual([]);
});

it('waits for a disk that was not replaced, and for any disk if the segment is not offloaded', async () => {
  expect(await audited(stored, ['b', 'a', 'b'])).toEqual(stored.replicas);
  meta = createMemoryMeta({ clock });
  expect(await audited(closed, ['b', 'b', 'b'])).toEqual(closed.replicas);
});

/** Two of three replicas exist. The third node may or may not accept records. */
const lacking = { ...closed, replicas: [2, 3].map((node) => ({ node, incarnation: 'a' })) };
const there: Disk = { incarnation: 'a' };
const full: Disk = { incarnation: 'a', full: true };

it('requests a replica only from a disk that accepts records', async () => {
  const roomy = await auditorOf(lacking, [there, there, there]);
  await roomy.auditor.runRound();
  await roomy.auditor.repair();
  expect(roomy.handle).toHaveBeenCalled();
  meta = createMemoryMeta({ clock });
  const { auditor, handle } = await auditorOf(lacking, [full, there, there]);
  await auditor.runRound();
  await auditor.repair();
  expect(handle).not.toHaveBeenCalled();
});

it('retries a failed replica only at the next replica check', async () => {
  const { auditor, handle } = await auditorOf(lacking, [there, there, there]);
  const calls: number[] = [];
  for (const passedMs of [0, 750, 10_000]) {
    clock.advance(passedMs);
    await auditor.runRound();
    await auditor.repair();
    calls.push(handle.mock.calls.length);
  }
  expect(calls).toEqual([2, 2, 4]); // two disks have it
});

it('does not check more often for a replica that no disk can accept', async () => {
  const { auditor, registry } = await auditorOf(lacking, [full, there, there]);
  const load = jest.spyOn(registry, 'load');
  for (let round = 0; round < 3; round++) {
    await auditor.runRound();
    await auditor.repair();
  }
  expect(load).toHaveBeenCalledTimes(1);
});

it('finds another writer while a replica is being copied', async () => {
  const { auditor, handle, directory } = await auditorOf({ ...lacking }, [there, there, there]);
  handle.mockReturnValue(new Promise<never>(() => {}));
  await auditor.runRound();
  void auditor.repair();
  await meta.delete({ key: JOURNAL_KEYS.liveNode(2) }); // it writes the shard
  await directory.load();
  await auditor.runRound();
  expect((await meta.range({ prefix: 'journal/take-overs/' })).kvs).toHaveLength(1);
});

const open: SegmentRecord = { epoch: 1, state: 'open', base: 0, generation: 0, replicas: closed.replicas };

it('balances writers although a segment is damaged on every disk, and logs the damage once', async () => {
  const { auditor, handle, logger, addShard } = await auditorOf(lacking, [there, there, there]);
  for (const name of ['t', 'u', 'v']) await addShard(name, open);
  handle.mockResolvedValue({ kind: 'corrupt' });
  for (let round = 0; round < 5; round++) {
    await auditor.runRound();
    await auditor.repair();
    clock.advance(10_000);
  }
  expect((await meta.range({ prefix: 'journal/take-overs/' })).kvs).not.toHaveLength(0);
  expect(logger.error.mock.calls).toEqual([[expect.objectContaining({ shard: 's' }), expect.stringMatching(/backup/)]]);
  expect(handle).toHaveBeenCalledTimes(2); // two disks have it, and neither is read repeatedly
  clock.advance(60_000);
  await auditor.runRound();
  await auditor.repair();
  expect(handle).toHaveBeenCalledTimes(4);
});

it.each(['corrupt', 'unknown'] as const)('copies a segment after one whose copy fails (%s)', async (kind) => {
  const bytesPerSecond = 100; // five seconds for each
  const { auditor, handle, uid, addShard } = await auditorOf(lacking, [there, there, there], bytesPerSecond);
  await addShard('t', lacking);
  handle.mockImplementation(async (_to, request) =>
    'shardUid' in request && request.shardUid === uid ? { kind } : { kind: 'done' },
  );
  for (let round = 0; round < 20; round++) {
    await auditor.runRound();
    await auditor.repair();
    clock.advance(750);
  }
  expect(auditor.repaired).toBe(1);
});

it('creates the replicas of one node while another node is unresponsive', async () => {
  const forNode = (target: number) => ({ ...closed, replicas: closed.replicas.filter(({ node }) => node !== target) });
  const { auditor, handle, addShard } = await auditorOf(forNode(2), [there, there, there]);
  await addShard('t', forNode(1));
  handle.mockResolvedValue({ kind: 'done' });
  await auditor.runRound();
  await auditor.repair();
  expect(auditor.repaired).toBe(1);
});
