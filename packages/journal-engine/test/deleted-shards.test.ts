import { expect, it, jest } from '@jest/globals';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

const FEW_AT_ONCE = { segmentBytes: 1024, retentionIntervalMs: 100 };

async function startedNodes(options = {}): Promise<SimulatedNodes> {
  const cluster = new SimulatedNodes(options);
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  return cluster;
}

it('a node removes the files of a shard that was deleted while the node was offline', async () => {
  const cluster = new SimulatedNodes();
  const [writer, ...others] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { engine, storage } = lifeOf(writer);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => storage.append(SHARD, [{ payload: Buffer.from('a') }]));
  await cluster.pass(1_000, () => engine.disks.flush()); // from the write-ahead log
  const files = async () => (await lifeOf(writer).engine.disks.all[0]?.files.list())?.join();
  expect(await cluster.pass(1_000, files)).toContain('.log');
  writer.crash('process');
  await cluster.pass(40_000, () => {});
  const nextWriter = others.find((node) => lifeOf(node).engine.shards.find(SHARD));
  await cluster.pass(1_000, () => nextWriter && lifeOf(nextWriter).storage.deleteShard(SHARD));
  expect(await cluster.segments()).toEqual([]);
  writer.start();
  await cluster.pass(30_000, () => {});
  expect(await cluster.pass(1_000, files)).not.toContain('.log');
});

/** Returns the former writer of a shard that another node has taken over and deleted without its knowledge. */
async function withStaleWriter() {
  const cluster = await startedNodes();
  const [former, next] = cluster.nodes;
  await cluster.pass(1_000, () => lifeOf(former).storage.createShard(SHARD, { cleanup: 'keep' }));
  const service = cluster.network.service(former.id);
  if (!service) throw new Error('the node is running');
  const unreachable = jest.spyOn(service, 'handle').mockResolvedValue({ kind: 'failed', reason: 'unreachable' });
  const reconciliation = jest.spyOn(lifeOf(former).engine.replication, 'maintainLocalReplicas').mockResolvedValue();
  await cluster.pass(10_000, () => lifeOf(next).engine.replication.queue.add(SHARD));
  await cluster.pass(1_000, () => lifeOf(next).storage.deleteShard(SHARD));
  unreachable.mockRestore();
  expect(lifeOf(former).engine.shards.find(SHARD)).toBeDefined();
  return { cluster, engine: lifeOf(former).engine, reconciliation };
}

it('a former writer closes a shard that was deleted while it was unreachable', async () => {
  const { cluster, engine, reconciliation } = await withStaleWriter();
  reconciliation.mockRestore();
  await cluster.pass(90_000, () => {});
  expect(engine.shards.find(SHARD)).toBeUndefined();
  expect(await cluster.pass(1_000, async () => await engine.disks.all[0]?.files.list())).toEqual([]);
});

it.each([
  ['the node', undefined, 'fenced'],
  ['that shard', SHARD, 'SHARD_NOT_FOUND'],
])('a former writer of a deleted shard does not block the fencing of %s', async (_, shard, outcome) => {
  const { cluster, engine } = await withStaleWriter();
  const fence = () =>
    engine.fence({ writer: 'broker/1', epoch: 2 }, undefined, shard).then(
      () => 'fenced',
      ({ code }) => code,
    );
  expect(await cluster.pass(1_000, fence)).toBe(outcome);
});

it('a node also removes the files of segments that the shard had dropped before its deletion', async () => {
  const cluster = await startedNodes(FEW_AT_ONCE);
  const [away, ...others] = cluster.nodes;
  const { engine, storage } = lifeOf(away);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => storage.append(SHARD, [{ payload: Buffer.from('a') }]));
  await cluster.pass(1_000, () => engine.disks.flush());
  away.crash('process');
  await cluster.pass(40_000, () => {});
  const nextWriter = others.find((node) => lifeOf(node).engine.shards.find(SHARD)) ?? away;
  const next = lifeOf(nextWriter).storage;
  await cluster.pass(1_000, () => next.append(SHARD, [{ payload: Buffer.from('b') }]));
  await cluster.pass(1_000, () => next.trim(SHARD, 1 as Offset));
  expect((await cluster.segments()).map(({ base }) => base)).toEqual([1]);
  await cluster.pass(1_000, () => next.deleteShard(SHARD));
  away.start();
  await cluster.pass(30_000, () => {});
  expect(await cluster.pass(1_000, async () => await lifeOf(away).engine.disks.all[0]?.files.list())).toEqual([]);
  expect(await cluster.registryOf(away).tombstones()).toEqual([]);
});

it('a replica that is requested after the shard is fully deleted is not created', async () => {
  const cluster = await startedNodes(FEW_AT_ONCE);
  const [writer, source, target] = cluster.nodes;
  const { storage } = lifeOf(writer);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  for (let i = 0; i < 3; i++)
    await cluster.pass(1_000, () => storage.append(SHARD, [{ payload: Buffer.alloc(900, `${i}`) }]));
  const { uid } = lifeOf(writer).engine.shards.get(SHARD).log;
  const record = (await cluster.segments()).find(({ state }) => state === 'closed');
  const replicaOf = (node: SimJournalNode) => record?.replicas.find((replica) => replica.node === node.id);
  const [from, to] = [replicaOf(source), replicaOf(target)];
  if (!record || !from || !to) throw new Error('a segment was closed on all nodes');
  jest.spyOn(lifeOf(source).engine.replication.removal, 'removeTombstoned').mockResolvedValue(); // it is slow
  await cluster.pass(1_000, () => storage.deleteShard(SHARD));
  await cluster.pass(40_000, () => {});
  expect(await cluster.registryOf(target).tombstones()).toEqual([]);
  const late = { kind: 'fetch', shardUid: uid, record, source: from } as const;
  const answer = await cluster.pass(5_000, () => cluster.network.service(target.id)?.handle(to, late));
  expect(answer).toMatchObject({ kind: 'failed', reason: expect.stringContaining('the segment was deleted') });
  expect(await cluster.pass(1_000, async () => await lifeOf(target).engine.disks.all[0]?.files.list())).toEqual([]);
});

it('the files of a shard are removed even if a node scans for orphans during the deletion', async () => {
  const cluster = await startedNodes();
  const [writer, ...others] = cluster.nodes;
  const { storage } = lifeOf(writer);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => storage.append(SHARD, [{ payload: Buffer.from('a') }]));
  for (const node of others) await cluster.pass(1_000, () => lifeOf(node).engine.disks.flush());
  const registry = cluster.registryOf(writer);
  const bury = registry.addTombstones.bind(registry);
  jest.spyOn(registry, 'addTombstones').mockImplementation(async (tombstones) => {
    await bury(tombstones);
    for (const node of others) await lifeOf(node).engine.replication.removal.removeTombstoned();
  });
  await cluster.pass(5_000, async () => {
    const shard = await registry.findShard(SHARD);
    if (shard) await registry.deleteShard(shard);
  });
  expect(await cluster.segments()).toEqual([]);
  await cluster.pass(30_000, () => {});
  for (const node of others)
    expect(await cluster.pass(1_000, async () => await lifeOf(node).engine.disks.all[0]?.files.list())).toEqual([]);
});
