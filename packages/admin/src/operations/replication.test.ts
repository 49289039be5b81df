import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { JOURNAL_KEYS, readReplicationPolicy } from '@robustmq/journal-engine/client';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { cancelReplicaRebalance, getReassignment, rebalanceReplicas, setReplicationFactor } from './replication.js';
import { type Invocation, previewOperation, runOperation } from './run-operation.js';

const clock = new ManualClock();
let meta: MemoryMeta;
const admin: Invocation<'metadata'> = {
  caller: { name: 'ann', role: 'admin', address: 'local' },
  services: { program: 'robust-server', clock, config: () => loadConfig({}).config, meta: async () => meta },
};
const incarnation = 'a';
const put = (key: string, value: object): Promise<unknown> => meta.put(key, Buffer.from(JSON.stringify(value)));

// Five nodes, of which the first three hold a shard with five closed segments of 1 KiB.
beforeEach(async () => {
  meta = createMemoryMeta({ clock });
  for (const node of [1, 2, 3, 4, 5]) {
    await put(JOURNAL_KEYS.node(node), { incarnation, configuredFactor: 3 });
    await put(JOURNAL_KEYS.liveNode(node), { incarnation, freeBytes: 1e12, leads: 0 });
  }
  const shard = { name: 's', uid: 1, epoch: 6, logStart: 0, config: { cleanup: 'keep' } };
  await put(JOURNAL_KEYS.shard('s'), { ...shard, replication: 3, writer: { node: 1, token: 't' } });
  const replicas = [1, 2, 3].map((node) => ({ node, incarnation }));
  for (let epoch = 1; epoch <= 6; epoch++) {
    const state = epoch === 6 ? { state: 'open' } : { state: 'closed', end: epoch + 1, bytes: 1024, digest: 1 };
    await put(JOURNAL_KEYS.segment(1, epoch), { epoch, base: epoch, generation: 0, replicas, ...state });
  }
});
afterEach(() => meta.close());

it('previews the copies, deletions and resulting sizes, and changes nothing', async () => {
  const raised = await previewOperation(setReplicationFactor, { replicationFactor: 5 }, admin);
  expect(raised.message).toContain('from 3 to 5. Pending: 1 shard to update, 10 replicas to copy (10 KiB).');
  expect(raised.wouldDelete).toEqual({});
  expect(await previewOperation(setReplicationFactor, { replicationFactor: 1 }, admin)).toMatchObject({
    wouldDelete: { segmentReplicas: 12 },
    warnings: [expect.stringContaining('loses acknowledged messages')],
  });
  const { reassignment } = await previewOperation(rebalanceReplicas, {}, admin);
  expect(reassignment.nodes.map(({ plannedSizeBytes }) => plannedSizeBytes / 1024)).toEqual([3, 3, 3, 3, 3]);
  expect(await readReplicationPolicy(meta)).toEqual({});
});

it.each([
  ['is offline', () => meta.delete({ key: JOURNAL_KEYS.liveNode(5) }), 'the cluster has 4'],
  ['drains', () => put(JOURNAL_KEYS.node(5), { incarnation, configuredFactor: 3, mode: 'drains' }), 'has 4'],
])('refuses factor 5, also in a preview, if a node %s', async (_, prepare, message) => {
  await prepare();
  await expect(previewOperation(setReplicationFactor, { replicationFactor: 5 }, admin)).rejects.toThrow(message);
  await expect(runOperation(setReplicationFactor, { replicationFactor: 5 }, admin)).rejects.toThrow(message);
  expect(await readReplicationPolicy(meta)).toEqual({});
});

it.each([0, 8, 2.5, Number.NaN])('refuses the factor %d', async (replicationFactor) => {
  await expect(runOperation(setReplicationFactor, { replicationFactor }, admin)).rejects.toThrow('from 1 to 7');
});

it('a change can be repeated while a node is down, keeps its rate, and names that node', async () => {
  await runOperation(setReplicationFactor, { replicationFactor: 5, bytesPerSecond: 2048 }, admin);
  await meta.delete({ key: JOURNAL_KEYS.liveNode(5) });
  await runOperation(setReplicationFactor, { replicationFactor: 5 }, admin);
  expect(await runOperation(getReassignment, {}, admin)).toMatchObject({
    done: false,
    bytesPerSecond: 2048,
    message: expect.stringContaining('5 segments blocked, waiting for node 5'),
  });
  await expect(runOperation(rebalanceReplicas, {}, admin)).rejects.toThrow('all journal nodes online');
});

it('cancels a rebalance and keeps the factor', async () => {
  await runOperation(setReplicationFactor, { replicationFactor: 3 }, admin);
  expect((await runOperation(rebalanceReplicas, {}, admin)).reassignment.rebalancing).toBe(true);
  await runOperation(cancelReplicaRebalance, {}, admin);
  expect(await readReplicationPolicy(meta)).toEqual({ replicationFactor: 3 });
});

it('makes a factor that followed the nodes the choice of the operator', async () => {
  await put(JOURNAL_KEYS.policy, { replicationFactor: 3, factorSource: 'nodes' });
  await runOperation(setReplicationFactor, { replicationFactor: 2 }, admin);
  expect(await readReplicationPolicy(meta)).toEqual({ replicationFactor: 2 });
});

it('records the choice of a factor of 1, although no shard changes', async () => {
  await put(JOURNAL_KEYS.shard('s'), { name: 's', uid: 1, epoch: 6, logStart: 0, config: { cleanup: 'keep' } });
  await runOperation(setReplicationFactor, { replicationFactor: 1 }, admin);
  expect(await readReplicationPolicy(meta)).toEqual({ factorSource: 'operator' });
});

it('says so if the cluster has fewer nodes than its factor', async () => {
  for (const node of [3, 4, 5]) await meta.delete({ key: JOURNAL_KEYS.node(node) });
  expect((await runOperation(getReassignment, {}, admin)).message).toContain('2 journal nodes cannot hold 3 replicas');
});
