// Tests large records on slow disks and links.

import { expect, it } from '@jest/globals';
import { parseOffset, parseShardId } from '@robustmq/storage-adapter';
import type { JournalOptions } from '../src/model/options.js';
import { SimulatedJournal } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const RECORD_BYTES = 8 * 2 ** 20;
/** Longer than the follower timeout, but within the time allowed for the record on a slow disk. */
const SYNC_MS = 8_000;
/** Longer than the time allowed for the record without a report of progress. */
const TRANSFER_MS = 30_000;

it('a record whose write exceeds the follower timeout stays in its segment', async () => {
  const { appended, rolls } = await appendLarge({});
  expect(appended).toEqual({ firstOffset: 0, lastOffset: 0 });
  expect(rolls).toBe(0);
});

it('a record whose write exceeds the maximum segment age is stored', async () => {
  const { appended } = await appendLarge({ segmentBytes: 4096, segmentAgeMs: 500, retentionIntervalMs: 100 });
  expect(appended).toEqual({ firstOffset: 0, lastOffset: 0 });
});

it('a follower that reports no progress does not restart the transfer to the other follower', async () => {
  const cluster = new SimulatedNodes();
  slowDownLargeRecords(cluster, { reportingNode: 2 });
  const { storage, engine } = await startWithShard(cluster);
  const payload = Buffer.alloc(RECORD_BYTES, 7);
  const appended = await cluster.pass(TRANSFER_MS + 2_000, () => storage.append(SHARD, [{ payload }]));
  expect(appended).toEqual({ firstOffset: 0, lastOffset: 0 });
  // The dropped follower is tried again after the commit.
  expect(engine.replication.replicator).toMatchObject({ rolls: 1, degraded: 0 });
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

/** Delays each large record by TRANSFER_MS. Only one node reports progress meanwhile. */
function slowDownLargeRecords({ network, world }: SimulatedNodes, { reportingNode }: { reportingNode: number }) {
  const transportOf = network.transport.bind(network);
  network.transport = (host) => {
    const transport = transportOf(host);
    const connect: typeof transport.connect = (to, receiver) => {
      const stream = transport.connect(to, receiver);
      const send = stream.send.bind(stream);
      let sent = Promise.resolve();
      stream.send = (frames) => {
        const isLarge = frames.some(({ batches }) => batches.some(({ length }) => length >= RECORD_BYTES));
        sent = sent.then(async () => {
          for (let ms = 0; isLarge && ms < TRANSFER_MS; ms += 500) {
            await world.passed(500, { host, source: 'wire' });
            if (to.node === reportingNode) receiver.progressed?.();
          }
          send(frames);
        });
      };
      return stream;
    };
    return { ...transport, connect };
  };
}

async function startWithShard(cluster: SimulatedNodes) {
  const { nodes } = cluster;
  await cluster.pass(1_000, () => {
    for (const node of nodes) node.start();
  });
  const { storage, engine } = lifeOf(nodes[0]);
  await cluster.pass(1_000, () => storage.createShard(SHARD, { cleanup: 'keep' }));
  return { storage, engine };
}

async function appendLarge(options: Partial<JournalOptions>) {
  const cluster = new SimulatedNodes(options);
  const { nodes, world } = cluster;
  const { storage, engine } = await startWithShard(cluster);
  for (const { host, disks } of nodes)
    for (const { disk } of disks)
      disk.before = ({ kind }) => world.passed(kind === 'datasync' ? SYNC_MS : 0, { host, source: 'disk' });
  const payload = Buffer.alloc(RECORD_BYTES, 7);
  const appended = await cluster.pass(5 * SYNC_MS, () => storage.append(SHARD, [{ payload }]));
  return { appended, rolls: engine.replication.replicator.rolls };
}
