// A journal that is restored from the records of a backup.

import { expect, it } from '@jest/globals';
import type { Offset, ShardConfig, StoredRecord } from '@robustmq/storage-adapter';
import { restoreJournal } from '../src/lost-nodes/restore-journal.js';
import { retentionCutoff, withPause } from '../src/model/retention-pauses.js';
import { readReplicationPolicy, updateReplicationPolicy } from '../src/registry/replication-policy.js';
import { inspectJournal } from '../src/repair/repair-disk.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const DAY_MS = 86_400_000;

/** Restores records with the given offsets into a new directory, `ageMs` after the backup. */
async function restored(config: ShardConfig, offsets: readonly number[], ageMs = 8 * DAY_MS) {
  const world = new SimulatedJournal();
  const { disk, clock, meta } = world;
  const old = await world.start();
  const shard = await old.storage.createShard('s', config);
  await old.close();
  const fromMs = clock.wallTime();
  const records = offsets.map((offset, at): StoredRecord => {
    const timestampMs = fromMs - 1000 + Math.floor(at / 3);
    return { offset: offset as Offset, timestampMs, key: `k${at % 4}`, tags: [], payload: Buffer.from(`r${at}`) };
  });
  async function* pages() {
    for (let at = 0; at < records.length; at += 4) yield records.slice(at, at + 4);
  }
  clock.suspend(ageMs);
  const end = (offsets.at(-1) ?? 0) + 1;
  const backup = {
    pause: { fromMs, toMs: clock.wallTime() },
    segmentBytes: 400,
    shard: () => ({ end, pages: pages() }),
  };
  const options = { clusterName: 'robustmq', nodeId: 1 };
  await restoreJournal(
    meta.connect(),
    { ...options, directory: '/restored', replicationFactor: 1, from: [], backup },
    { disk, clock },
  );
  const damage = await inspectJournal({ ...options, directories: ['/restored'] }, { disk, meta: meta.connect() });
  expect(damage).toMatchObject([{ files: [], lost: [], isRefused: false }]);
  const journal = await world.start({ directory: '/restored' });
  return { world, clock, journal, shard, expected: records.map(({ offset, payload }) => `${offset}:${payload}`) };
}

const run = (from: number, count: number, step = 1) => Array.from({ length: count }, (_, i) => from + i * step);

it.each([
  ['no records', []],
  ['consecutive offsets', run(5, 40)],
  ['the gaps of compaction', run(0, 40, 7)],
  ['the holes of earlier restores', [...run(0, 10), ...run(2 ** 32 + 10, 10), 2 ** 50]],
])('restores %s, and never reuses an offset', async (_, offsets) => {
  const { clock, journal, shard, expected } = await restored({ cleanup: 'delete' }, offsets);
  expect(await readAll(journal, shard)).toEqual(expected);
  expect((await journal.storage.append(shard, texts('new'))).firstOffset).toBe(clock.wallTime() * 1000);
});

it('starts a new shard at firstOffset, and keeps it after a restart', async () => {
  const world = new SimulatedJournal();
  const journal = await world.start({ firstOffset: 2 ** 50 });
  const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
  await journal.storage.append(shard, texts('new'));
  await journal.close();
  expect(await readAll(await world.start(), shard)).toEqual([`${2 ** 50}:new`]);
});

it('compacts a restored shard', async () => {
  const { journal, shard, expected } = await restored({ cleanup: 'compact' }, run(0, 40, 7));
  await journal.runMaintenance();
  expect(await readAll(journal, shard)).toEqual(expected.slice(-4));
});

it('does not count the time in the backup toward retention', async () => {
  const { clock, journal, shard, expected } = await restored({ cleanup: 'delete', retentionMs: 7 * DAY_MS }, run(0, 9));
  clock.suspend(6 * DAY_MS);
  await journal.runMaintenance();
  expect(await readAll(journal, shard)).toEqual(expected);
  clock.standStill(DAY_MS);
  await journal.runMaintenance();
  expect(await readAll(journal, shard)).toEqual([]);
});

it('does not count the time in an earlier backup either', async () => {
  const { world, clock, journal, shard, expected } = await restored(
    { cleanup: 'delete', retentionMs: 7 * DAY_MS },
    run(0, 9),
  );
  await journal.storage.append(shard, texts('new')); // downtime is measured from the newest record
  const { records, end } = await journal.storage.read(shard, { from: 0, maxRecords: 100, maxBytes: 1000 });
  await journal.close();
  async function* pages() {
    yield records;
  }
  const fromMs = clock.wallTime();
  clock.suspend(DAY_MS);
  const backup = {
    pause: { fromMs, toMs: clock.wallTime() },
    segmentBytes: 400,
    shard: () => ({ end, pages: pages() }),
  };
  const options = { directory: '/again', clusterName: 'robustmq', nodeId: 1, replicationFactor: 1, from: [], backup };
  await restoreJournal(world.meta.connect(), options, { disk: world.disk, clock });
  const again = await world.start({ directory: '/again' });
  await again.runMaintenance();
  expect(await readAll(again, shard)).toEqual([...expected, expect.stringContaining(':new')]);
});

it('applies retention at once, because the offset gap is no downtime', async () => {
  const { clock, journal, shard } = await restored({ cleanup: 'delete', retentionMs: 10_000 }, run(0, 9), 60_000);
  await journal.storage.append(shard, texts('new'));
  clock.standStill(11_000);
  await journal.runMaintenance();
  expect(await readAll(journal, shard)).toEqual([]);
});

it('counts neither the time in the backup nor a later clock step toward retention', async () => {
  const { clock, journal, shard, expected } = await restored({ cleanup: 'delete', retentionMs: 7 * DAY_MS }, run(0, 9));
  clock.setWallTime(clock.wallTime() + 10 * DAY_MS);
  clock.suspend(6 * DAY_MS);
  await journal.runMaintenance();
  expect(await readAll(journal, shard)).toEqual(expected);
  clock.standStill(DAY_MS);
  await journal.runMaintenance();
  expect(await readAll(journal, shard)).toEqual([]);
});

it('skips each pause within the retention time', () => {
  const pauses = withPause(withPause([], { fromMs: 100, toMs: 200 }), { fromMs: 210, toMs: 300 });
  expect([5, 15, 25].map((retentionMs) => retentionCutoff(310, retentionMs, pauses))).toEqual([305, 205, 95]);
  expect(withPause(pauses, { fromMs: 400, toMs: 350 })).toEqual(pauses);
});

it.each([
  [3, { replicationFactor: 3 }],
  [1, {}],
])(
  'a restore with factor %i replaces the factor of the cluster, and drops a change in progress',
  async (replicationFactor, policy) => {
    const { disk, clock, meta } = new SimulatedJournal();
    await updateReplicationPolicy(meta, () => ({ replicationFactor: 5, rebalance: true, bytesPerSecond: 1024 }));
    const options = { directory: '/restored', clusterName: 'robustmq', nodeId: 1, replicationFactor, from: [] };
    await restoreJournal(meta, options, { disk, clock });
    expect(await readReplicationPolicy(meta)).toEqual(policy);
  },
);
