// The bytes of deleted records leave every file, including the write-ahead log.

import { expect, it } from '@jest/globals';
import type { SimDisk } from '@robustmq/wal/testing';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const LONG = { cleanup: 'delete', retentionMs: 30 * DAY_MS } as const;
const SHORT = { cleanup: 'delete', retentionMs: 1_000 } as const;

const filesWithSecret = (disk: SimDisk) =>
  [...disk.image()].filter(([, bytes]) => bytes.includes('SECRET')).map(([path]) => path);

async function pass(world: SimulatedJournal, minutes: number) {
  for (let step = 0; step < minutes * 6; step++) await world.clock.advanceAndSettle(MINUTE_MS / 6);
}

/** Fills several files of the WAL, so that some are kept for reuse. */
async function filled(world: SimulatedJournal) {
  const journal = await world.start();
  const leaving = await journal.storage.createShard('leaving', LONG);
  const staying = await journal.storage.createShard('staying', LONG);
  for (let index = 0; index < 40; index++) await journal.storage.append(leaving, texts(`SECRET${index}`.repeat(1000)));
  await journal.storage.append(staying, texts('kept'));
  await journal.checkpoint();
  expect(filesWithSecret(world.disk).filter((path) => path.endsWith('.wal')).length).toBeGreaterThan(2);
  return { journal, staying };
}

it('a shorter retention erases the records, and the idle journal then writes nothing', async () => {
  const world = new SimulatedJournal();
  const { journal, staying } = await filled(world);
  await journal.storage.createShard('leaving', SHORT);
  await pass(world, 7);
  expect(filesWithSecret(world.disk)).toEqual([]);

  const before = world.disk.image();
  await pass(world, 11);
  expect(world.disk.image()).toEqual(before);
  const restarted = await world.killAndStart();
  expect(await readAll(restarted, staying)).toEqual(['0:kept']);
  await restarted.close();
});

it('a journal that has deleted nothing keeps the files of its WAL', async () => {
  const world = new SimulatedJournal();
  const { journal } = await filled(world);
  const before = await world.disk.list('/data/wal');
  await pass(world, 11);
  expect(await world.disk.list('/data/wal')).toEqual(before);
  await journal.close();
});

it('erases the WAL after a crash that followed the deletion of the segment', async () => {
  const world = new SimulatedJournal();
  const { journal } = await filled(world);
  await journal.storage.createShard('leaving', SHORT);
  await pass(world, 3);
  expect(new Set(filesWithSecret(world.disk).map((path) => path.slice(-4)))).toEqual(new Set(['.wal']));
  const restarted = await world.killAndStart();
  await pass(world, 6);
  expect(filesWithSecret(world.disk)).toEqual([]);
  await restarted.close();
});

it('erases the WAL while another shard is written, and loses none of its records', async () => {
  const world = new SimulatedJournal();
  const { journal, staying } = await filled(world);
  await journal.storage.createShard('leaving', SHORT);
  const expected = ['0:kept'];
  for (let index = 1; filesWithSecret(world.disk).length > 0 && index <= 100; index++) {
    const round = journal.runMaintenance();
    await journal.storage.append(staying, texts(`record ${index}`));
    expected.push(`${index}:record ${index}`);
    await round;
    world.clock.advance(1_000);
  }
  expect(filesWithSecret(world.disk)).toEqual([]);
  world.disk.crash();
  const restarted = await world.start();
  expect(await readAll(restarted, staying)).toEqual(expected);
  await restarted.close();
});

it('erases the records on every replica, and on a node that was down once it returns', async () => {
  const cluster = new SimulatedNodes();
  const [writer, , absent] = cluster.nodes;
  const secrets = () => cluster.nodes.map(({ disks }) => disks.flatMap(({ disk }) => filesWithSecret(disk)).length);
  await cluster.pass(10_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  await cluster.pass(15_000, async () => {
    const { storage } = lifeOf(writer);
    await storage.append(await storage.createShard('leaving', LONG), texts('SECRET'));
  });
  expect(secrets()).toEqual([2, 2, 2]);
  absent.crash('process');
  await cluster.pass(7 * MINUTE_MS, () => lifeOf(writer).storage.createShard('leaving', SHORT));
  expect(secrets()).toEqual([0, 0, 2]);
  await cluster.pass(6 * MINUTE_MS, () => absent.start());
  expect(secrets()).toEqual([0, 0, 0]);
});

it('a shorter retention deletes the objects of tiered segments', async () => {
  const world = new SimulatedJournal({ segmentBytes: 32 * 1024, tierAfterMs: 0, isTierExclusive: true });
  world.hasObjects = true;
  const { journal } = await filled(world);
  await pass(world, 2);
  expect(world.objects.keys.length).toBeGreaterThan(4);
  await journal.storage.createShard('leaving', SHORT);
  await pass(world, 7);
  expect([world.objects.keys, filesWithSecret(world.disk)]).toEqual([[], []]);
  await journal.close();
});

it.each([
  { others: 0, minutes: 16 },
  { others: 200, minutes: 36 * 60 + 10 },
])('erases a deleted key of a compacted shard beside $others others within $minutes minutes', async (row) => {
  const world = new SimulatedJournal({ diskCheckIntervalMs: MINUTE_MS });
  const journal = await world.start();
  const shard = await journal.storage.createShard('retained', { cleanup: 'compact' });
  const put = (key: string, text: string) => journal.storage.append(shard, [{ key, payload: Buffer.from(text) }]);
  for (let index = 0; index < row.others; index++) await put(`other/${index}`, `value ${index}`);
  await put('leaving', 'SECRET');
  if (row.others > 0) await pass(world, 16);
  await put('leaving', '');
  for (let minutes = 0; minutes < row.minutes; minutes++) await world.clock.advanceAndSettle(MINUTE_MS);
  expect(filesWithSecret(world.disk)).toEqual([]);
  await journal.close();
});

it.each([
  { days: 7, hours: 7 * 24 + 6 },
  { days: 30, hours: 31 * 24 },
])('a quiet shard with a retention of $days days erases a record within $hours hours', async (row) => {
  const world = new SimulatedJournal({ diskCheckIntervalMs: 10 * MINUTE_MS, retentionIntervalMs: 10 * MINUTE_MS });
  const journal = await world.start();
  const shard = await journal.storage.createShard('shared', { cleanup: 'delete', retentionMs: row.days * DAY_MS });
  await journal.storage.append(shard, texts('SECRET'));
  for (let hour = 0; hour < row.hours; hour++) {
    for (let round = 0; round < 6; round++) await world.clock.advanceAndSettle(10 * MINUTE_MS);
    if (hour < 24) await journal.storage.append(shard, texts('another customer'));
  }
  expect(filesWithSecret(world.disk)).toEqual([]);
  await journal.close();
});

it('a record that compaction has merged with newer ones is erased within twice the retention', async () => {
  const world = new SimulatedJournal({ diskCheckIntervalMs: HOUR_MS, retentionIntervalMs: HOUR_MS });
  const passHours = async (hours: number) => {
    for (let hour = 0; hour < hours; hour++) await world.clock.advanceAndSettle(HOUR_MS);
  };
  const journal = await world.start();
  const shard = await journal.storage.createShard('shared', { cleanup: 'delete', retentionMs: 7 * DAY_MS });
  await journal.storage.append(shard, texts('SECRET'));
  await passHours(6 * 24);
  await journal.storage.append(shard, texts('delivered'.repeat(500), 'queued'));
  await passHours(12);
  await journal.storage.reclaimRecords(shard, { bounds: [1, 2], examinedTo: 3, urgency: 'routine' });
  await passHours(6 * 24);
  expect(filesWithSecret(world.disk)).not.toEqual([]);
  await passHours(36);
  expect(filesWithSecret(world.disk)).toEqual([]);
  await journal.close();
});

it('a shorter retention erases a quiet shard within 20 minutes of a restart', async () => {
  const world = new SimulatedJournal({ diskCheckIntervalMs: MINUTE_MS });
  const { journal } = await filled(world);
  await journal.close();
  world.clock.advance(2 * HOUR_MS);
  const restarted = await world.start();
  await restarted.storage.createShard('leaving', SHORT);
  await pass(world, 9);
  expect(filesWithSecret(world.disk)).not.toEqual([]);
  await pass(world, 11);
  expect(filesWithSecret(world.disk)).toEqual([]);
  await restarted.close();
});
