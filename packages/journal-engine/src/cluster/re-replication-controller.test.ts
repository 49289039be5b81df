import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { encodeRecord, JOURNAL_KEYS } from '../model/meta-records.js';
import { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import { NodeListCache } from '../registry/node-list-cache.js';
import { ReReplicationController, type ReReplicationControllerDeps } from './re-replication-controller.js';

/**
 * Returns the requests to take over from node 2, which node 1 considers dead. `auditors` names the auditor in each
 * successive round of node 1.
 */
async function takeOvers(...auditors: readonly number[]): Promise<readonly string[]> {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const registry = new JournalMetadataStore(meta, 1);
  const replicas = [1, 2, 3].map((node) => ({ node, incarnation: 'a' }));
  await registry.createShard(
    {
      name: 's',
      config: { cleanup: 'keep' },
      epoch: 1,
      logStart: 0,
      replication: 3,
      writer: { node: 2, token: 't' },
    },
    { epoch: 1, state: 'open', base: 0, generation: 0, replicas },
  );
  for (const { node, incarnation } of replicas) {
    await meta.put(JOURNAL_KEYS.node(node), encodeRecord({ incarnation }));
    if (node !== 2)
      await meta.put(JOURNAL_KEYS.liveNode(node), encodeRecord({ incarnation, freeBytes: 1e12, leads: 0 }));
  }
  const directory = new NodeListCache(meta);
  await directory.load();
  const options = {
    nodeId: 1,
    auditIntervalMs: 10_000,
    repairGraceMs: 1,
    rebalanceDelayMs: 0,
    repairBytesPerSecond: 1,
  };
  const deps = { clock, logger: nullLogger, meta, registry, directory } as unknown as ReReplicationControllerDeps; // it copies nothing
  const auditor = new ReReplicationController(options, deps);
  for (const node of auditors) {
    await meta.put(JOURNAL_KEYS.auditor, Buffer.from(String(node)));
    await auditor.runRound();
  }
  const { kvs } = await meta.range({ prefix: 'journal/take-overs/' });
  await meta.close();
  return kvs.map(({ key }) => key);
}

/**
 * Returns, for each round, the nodes that have a closed segment that started on nodes 1, 2 and 3, while some nodes
 * drain. `leftAlone` is the policy of the nodes that do not drain.
 */
async function holders(nodes: number, draining: readonly number[], leftAlone?: 'goes on'): Promise<readonly string[]> {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const registry = new JournalMetadataStore(meta, 1);
  const [disks, incarnation] = [Array.from({ length: nodes }, (_, at) => at + 1), 'a'];
  const replicas = [1, 2, 3].map((node) => ({ node, incarnation }));
  const writer = { node: nodes, token: 't' };
  const shard = { name: 's', config: { cleanup: 'keep' }, epoch: 2, logStart: 0, replication: 3, writer } as const;
  const open = { epoch: 2, state: 'open', base: 9, generation: 0, replicas: [{ node: nodes, incarnation }] } as const;
  const uid = (await registry.createShard(shard, open))?.record.uid ?? 0;
  const closed = { epoch: 1, state: 'closed', base: 0, end: 9, bytes: 99, digest: 1, generation: 0, replicas } as const;
  await meta.put(JOURNAL_KEYS.segment(uid, 1), encodeRecord(closed));
  for (const node of disks) {
    const record = draining.includes(node) ? ({ mode: 'drains' } as const) : leftAlone && { leftAlone };
    await meta.put(JOURNAL_KEYS.node(node), encodeRecord({ incarnation, ...record }));
    await meta.put(JOURNAL_KEYS.liveNode(node), encodeRecord({ incarnation, freeBytes: 1e12, leads: 0 }));
  }
  await meta.put(JOURNAL_KEYS.auditor, Buffer.from('1'));
  const directory = new NodeListCache(meta);
  await directory.load();
  const options = { nodeId: 1, auditIntervalMs: 1, repairGraceMs: 1, rebalanceDelayMs: 1e9, repairBytesPerSecond: 1e9 };
  const access = { request: async () => ({ kind: 'done' }) }; // every copy succeeds
  const auditor = new ReReplicationController(options, {
    clock,
    logger: nullLogger,
    meta,
    registry,
    directory,
    access,
  } as unknown as ReReplicationControllerDeps); // no other member is used
  const found: string[] = [];
  for (let round = 0; round < 5; round++) {
    clock.advance(1_000);
    await auditor.runRound();
    await auditor.repair();
    const segment = await registry.findSegment(uid, 1);
    found.push(
      segment?.record.replicas
        .map(({ node }) => node)
        .sort()
        .join('') ?? '',
    );
  }
  await meta.close();
  return found;
}

it('empties nodes that drain together, one replica at a time', async () => {
  expect(await holders(6, [1, 2, 3])).toEqual(['124', '145', '456', '456', '456']);
});

it('leaves replicas on draining nodes while there are too few other nodes', async () => {
  expect(await holders(4, [1, 2, 3])).toEqual(['124', '124', '124', '124', '124']);
  expect(await holders(5, [1, 2])).toEqual(['134', '345', '345', '345', '345']);
  expect(await holders(3, [1])).toEqual(['123', '123', '123', '123', '123']);
});

it('empties draining nodes if two nodes remain that can each continue alone, and never leaves a single replica', async () => {
  expect(await holders(5, [1, 2, 3], 'goes on')).toEqual(['14', '45', '45', '45', '45']);
  expect(await holders(4, [1, 2, 3], 'goes on')).toEqual(['14', '14', '14', '14', '14']);
  expect(await holders(3, [1], 'goes on')).toEqual(['23', '23', '23', '23', '23']);
  expect(await holders(6, [1, 2, 3], 'goes on')).toEqual(['124', '145', '456', '456', '456']);
});

it('reassigns the writer of a shard while it is the auditor, but not after it was partitioned', async () => {
  expect(await takeOvers(1)).toEqual([expect.stringMatching(/^journal\/take-overs\/[13]\/s$/)]);
  expect(await takeOvers(3)).toEqual([]);
  expect(await takeOvers(3, 1)).toHaveLength(1);
});

it.each([
  { name: 'all nodes are live', nodes: [1, 2, 3], live: [1, 2, 3], counts: [0, 0] },
  { name: 'a node has failed', nodes: [1, 2, 3], live: [1, 3], counts: [1, 1] },
  { name: 'the cluster has fewer nodes than the replication factor', nodes: [1], live: [1], counts: [1, 0] },
])('counts the replicas that a segment lacks and could have if $name', async ({ nodes, live, counts }) => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const registry = new JournalMetadataStore(meta, 1);
  const incarnation = 'a';
  await registry.createShard(
    { name: 's', config: { cleanup: 'keep' }, epoch: 1, logStart: 0, replication: 3, writer: { node: 1, token: 't' } },
    { epoch: 1, state: 'open', base: 0, generation: 0, replicas: nodes.map((node) => ({ node, incarnation })) },
  );
  for (const node of nodes) await meta.put(JOURNAL_KEYS.node(node), encodeRecord({ incarnation }));
  for (const node of live)
    await meta.put(JOURNAL_KEYS.liveNode(node), encodeRecord({ incarnation, freeBytes: 1e12, leads: 0 }));
  const directory = new NodeListCache(meta);
  await directory.load();
  const options = { nodeId: 1, auditIntervalMs: 1, repairGraceMs: 1, rebalanceDelayMs: 1e9, repairBytesPerSecond: 1 };
  const deps = { clock, logger: nullLogger, meta, registry, directory } as unknown as ReReplicationControllerDeps; // it copies nothing
  const auditor = new ReReplicationController(options, deps);
  await auditor.runRound();
  await meta.close();
  expect([auditor.underReplicated, auditor.belowAttainable]).toEqual(counts);
});
