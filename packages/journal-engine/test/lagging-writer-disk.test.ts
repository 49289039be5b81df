// Tests a writer whose own disk lags, so that the other replicas commit without it.

import { expect, it } from '@jest/globals';
import { parseShardId, type ShardConfig } from '@robustmq/storage-adapter';
import type { JournalOptions } from '../src/model/options.js';
import type { JournalInstance } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

/** Starts a writer whose disk is stalled once it has written `before`; the other nodes commit `after`. */
async function writerBehind(
  config: ShardConfig,
  { before, after }: { before: string[]; after: string[] },
  options: Partial<JournalOptions> = {},
) {
  const cluster = new SimulatedNodes({ retentionIntervalMs: 100, diskHangMs: 600_000, ...options });
  const [writer] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { engine, storage } = lifeOf(writer);
  const append = (text: string) => storage.append(SHARD, [{ payload: Buffer.from(text) }]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, config));
  for (const text of before) await cluster.pass(1_000, () => append(text));
  writer.stallDisk(60_000);
  for (const text of after) expect(await cluster.pass(1_000, () => append(text))).toBeDefined();
  return { cluster, engine, storage };
}

it('includes in its vote the length that the other disks have committed', async () => {
  const { engine } = await writerBehind({ cleanup: 'keep' }, { before: ['a'], after: ['b'] });
  const [quorum] = [...engine.replication.replicator.quorums];
  const vote = engine.disks.all[0]?.store.find(quorum?.segment ?? { shardUid: 0, epoch: 0 })?.vote();
  expect(vote?.committedBytes).toBe(quorum?.committedBytes);
  expect(vote?.bytes).toBeLessThan(vote?.committedBytes ?? 0);
});

it.each([[[]], [['a', 'b']]])(
  'finds by timestamp the records that the other disks have committed after %j',
  async (before) => {
    const { cluster, storage } = await writerBehind({ cleanup: 'keep' }, { before, after: ['c', 'd'] });
    const query = { from: 0, maxRecords: 10, maxBytes: 1000 } as Parameters<typeof storage.read>[1];
    const { records = [] } = (await cluster.pass(1_000, () => storage.read(SHARD, query))) ?? {};
    expect(records).toHaveLength(before.length + 2);
    for (const { offset, timestampMs } of records)
      expect(await cluster.pass(1_000, () => storage.offsetAtTime(SHARD, timestampMs))).toBe(offset);
  },
);

it('retains records that are within the retention time of the shard', async () => {
  const config: ShardConfig = { cleanup: 'delete', retentionMs: 30_000 };
  const { cluster, storage } = await writerBehind(config, { before: [], after: ['a', 'b'] });
  expect(await cluster.pass(1_000, () => storage.describeShard(SHARD))).toMatchObject({ logStart: 0, end: 2 });
});

it('rejects appends beyond the backlog limit of its disk, and resumes with the disk', async () => {
  const inflightBytesMax = 2 ** 20;
  const options = { inflightBytesMax, replicaBytesMax: 2 ** 20 };
  const { cluster, engine, storage } = await writerBehind({ cleanup: 'keep' }, { before: ['a'], after: [] }, options);
  const [disk] = engine.disks.all;
  const append = () => storage.append(SHARD, [{ payload: Buffer.alloc(2 ** 16) }]);
  const appendUntilRefused = async () => {
    for (let bytes = 0; bytes < 8 * inflightBytesMax; bytes += 2 ** 16) await append();
  };
  const refusal = await cluster.pass(10_000, () => appendUntilRefused().catch((error: unknown) => error));
  expect(refusal).toMatchObject({ code: 'OVERLOADED', next: 'later' });
  expect(disk?.state.status.kind).toBe('writable');
  await cluster.pass(60_000, () => {});
  expect(await cluster.pass(1_000, append)).toBeDefined();
});

/** Checks that the disk works, and retains no data in memory that will never be written to a file. */
async function expectNothingKept(cluster: SimulatedNodes, { engine, storage }: JournalInstance): Promise<void> {
  const [disk] = engine.disks.all;
  const other = parseShardId('other');
  await cluster.pass(1_000, () => storage.createShard(other, { cleanup: 'keep' }));
  expect(await cluster.pass(20_000, () => storage.append(other, [{ payload: Buffer.from('a') }]))).toBeDefined();
  expect(disk?.state.status.kind).toBe('writable');
  expect(disk?.writer.budget.unwrittenBytes).toBe(0);
  expect(disk?.cache.bytes).toBe(0);
}

it('releases a shard that is deleted before its disk has the last records', async () => {
  const behind = { before: ['a'], after: ['b', 'c'] };
  const { cluster, ...life } = await writerBehind({ cleanup: 'keep' }, behind, { tailCacheBytes: 0 });
  await cluster.pass(1_000, () => void life.storage.deleteShard(SHARD));
  await cluster.pass(80_000, () => {});
  await expectNothingKept(cluster, life);
});

it('releases records that its disk rejected and the other replicas have', async () => {
  const behind = { before: ['a'], after: ['b'] };
  const { cluster, ...life } = await writerBehind({ cleanup: 'keep' }, behind, { tailCacheBytes: 0 });
  const appended = await cluster.pass(1_000, () => {
    const append = life.storage.append(SHARD, [{ payload: Buffer.from('c') }]);
    life.engine.disks.all[0]?.state.becomeReadOnly('there is too little space');
    return append;
  });
  expect(appended).toEqual({ firstOffset: 2, lastOffset: 2 });
  await cluster.pass(80_000, () => {});
  await expectNothingKept(cluster, life);
});
