// Tests a read that is in progress while the segments ahead of it are removed.

import { expect, it } from '@jest/globals';
import { type Offset, parseShardId, type ShardConfig } from '@robustmq/storage-adapter';
import type { RunningJournal } from '../src/start-journal.js';
import { SimulatedJournal } from './simulated-journal.js';

const SHARD = parseShardId('s');
const RECORDS = 40;

async function append({ storage }: RunningJournal, name: string): Promise<void> {
  for (let i = 0; i < RECORDS; i++) await storage.append(SHARD, [{ key: `${name} ${i}`, payload: Buffer.alloc(100) }]);
}

/** Reads all records, and runs `act` when the read reaches the first segment file. */
async function readWhile(config: ShardConfig, act: (journal: RunningJournal) => Promise<void>): Promise<unknown> {
  const world = new SimulatedJournal({
    segmentBytes: 1024,
    compactSegmentBytes: 1024,
    flushBytes: 1,
    tailCacheBytes: 0,
  });
  const journal = await world.start();
  const { storage } = journal;
  await storage.createShard(SHARD, config);
  await append(journal, 'before');
  await journal.checkpoint();
  await journal.runMaintenance();
  let acted: Promise<void> | undefined;
  world.disk.before = async ({ kind, path }) => {
    if (kind !== 'read' || !path.endsWith('.log') || acted) return;
    acted = act(journal);
    await acted;
  };
  const found = await storage.read(SHARD, { from: 0 as Offset, maxRecords: RECORDS, maxBytes: 1 << 16 }).then(
    ({ records }) => records.map(({ offset }) => offset),
    ({ code }: { readonly code: string }) => code,
  );
  expect(acted).toBeDefined();
  await journal.close();
  return found;
}

it('a read reports trimmed records instead of skipping them', async () => {
  const trim = readWhile({ cleanup: 'keep' }, ({ storage }) => storage.trim(SHARD, 30 as Offset));
  expect(await trim).toBe('OFFSET_OUT_OF_RANGE');
});

it('a read finds the remaining records in the compacted segment', async () => {
  const compacted = readWhile({ cleanup: 'compact' }, async (journal) => {
    await append(journal, 'meanwhile');
    await journal.checkpoint();
    await journal.runMaintenance();
  });
  expect(await compacted).toEqual(Array.from({ length: RECORDS }, (_, offset) => offset));
});
