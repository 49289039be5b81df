// A reader owns the records that it gets, wherever the journal had them.

import { randomBytes } from 'node:crypto';
import { expect, it } from '@jest/globals';
import { parseOffset, parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import { SimulatedJournal } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
/** The last is too large for a slab of the small caches below. */
const SIZES = [100, 4097, 8193, 65_537, 300_000];

/** Appends each payload, and overwrites both its buffer and what a read returns. */
async function appendAndOverwrite(storage: ShardStorage, payloads: readonly Buffer[]): Promise<void> {
  await storage.createShard(SHARD, { cleanup: 'keep' });
  for (const [offset, original] of payloads.entries()) {
    const payload = Buffer.from(original);
    await storage.append(SHARD, [{ payload }]);
    payload.fill(0);
    for (const record of (await storage.read(SHARD, { from: parseOffset(offset) })).records) record.payload.fill(0);
  }
}

async function intactSizes(storage: ShardStorage, payloads: readonly Buffer[]): Promise<number[]> {
  const { records } = await storage.read(SHARD, { from: parseOffset(0) });
  return records
    .filter(({ offset, payload }) => payloads[offset]?.equals(payload))
    .map(({ payload }) => payload.length);
}

it.each([
  ['the tail cache', 1_000_000],
  ['the batches that wait for their file', 0],
])('a reader cannot change %s', async (_place, tailCacheBytes) => {
  const world = new SimulatedJournal({ tailCacheBytes, walFileBytes: 1 << 20 });
  const payloads = SIZES.map((bytes) => randomBytes(bytes));
  let journal = await world.start();
  await appendAndOverwrite(journal.storage, payloads);
  expect(await intactSizes(journal.storage, payloads)).toEqual(SIZES);
  await journal.close();
  journal = await world.start();
  expect(await intactSizes(journal.storage, payloads)).toEqual(SIZES);
  await journal.close();
});

it('a reader cannot change the records on the writer of a replicated shard', async () => {
  const cluster = new SimulatedNodes();
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage } = lifeOf(cluster.nodes[0]);
  const payloads = SIZES.map((bytes) => randomBytes(bytes));
  await cluster.pass(2_000, () => appendAndOverwrite(storage, payloads));
  expect(await cluster.pass(1_000, () => intactSizes(storage, payloads))).toEqual(SIZES);
});
