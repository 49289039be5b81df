// Tests large records on slow disks.

import { expect, it, jest } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import type { JournalOptions } from '../src/model/options.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

jest.setTimeout(120_000); // a busy machine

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
