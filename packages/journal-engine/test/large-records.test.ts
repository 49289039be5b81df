// Tests large records on slow disks.

import { expect, it } from '@jest/globals';
import { parseOffset, parseShardId } from '@robustmq/storage-adapter';
import type { JournalOptions } from '../src/model/options.js';
import { SimulatedJournal } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const RECORD_BYTES = 8 * 2 ** 20;
/** Longer than the follower timeout, but within the time allowed for the record on a slow disk. */
const SYNC_MS = 8_000;

it('a record whose write exceeds the follower timeout stays in its segment', async () => {
  const { appended, rolls } = await appendLarge({});
  expect(appended).toEqual({ firstOffset: 0, lastOffset: 0 });
  expect(rolls).toBe(0);
});

it('a record whose write exceeds the maximum segment age is stored', async () => {
  const { appended } = await appendLarge({ segmentBytes: 4096, segmentAgeMs: 500, retentionIntervalMs: 100 });
  expect(appended).toEqual({ firstOffset: 0, lastOffset: 0 });
});

it('a read that one record fills does not load the next record', async () => {
  const world = new SimulatedJournal({ segmentBytes: RECORD_BYTES, flushBytes: 1, tailCacheBytes: 0 });
  const journal = await world.start();
  const { storage } = journal;
  await storage.createShard(SHARD, { cleanup: 'keep' });
  for (let i = 0; i < 3; i++) await storage.append(SHARD, [{ payload: Buffer.alloc(RECORD_BYTES / 4) }]);
  await journal.checkpoint();
  let reads = 0;
  world.disk.before = async ({ kind }) => {
    if (kind === 'read') reads++;
  };
  const { records, next } = await storage.read(SHARD, { from: parseOffset(1), maxRecords: 10, maxBytes: 1024 });
  // One read for the header, and one for the batch.
  expect({ records: records.length, next, reads }).toEqual({ records: 1, next: 2, reads: 2 });
  await journal.close();
});

async function appendLarge(options: Partial<JournalOptions>) {
  const cluster = new SimulatedNodes(options);
  const { nodes, world } = cluster;
  await cluster.pass(1_000, () => {
    for (const node of nodes) node.start();
  });
  const { storage, engine } = lifeOf(nodes[0]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  for (const { host, disks } of nodes)
    for (const { disk } of disks)
      disk.before = ({ kind }) => world.passed(kind === 'datasync' ? SYNC_MS : 0, { host, source: 'disk' });
  const payload = Buffer.alloc(RECORD_BYTES, 7);
  const appended = await cluster.pass(5 * SYNC_MS, () => storage.append(SHARD, [{ payload }]));
  return { appended, rolls: engine.replication.replicator.rolls };
}
