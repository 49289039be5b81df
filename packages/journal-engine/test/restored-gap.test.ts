// Tests restoring a journal from a directory with an incomplete segment.

import { describe, expect, it } from '@jest/globals';
import { restoreJournal } from '../src/lost-nodes/restore-journal.js';
import { startJournal } from '../src/start-journal.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

/** Writes records, then closes the journal or cuts its power. */
async function writeSome(segmentBytes: number, end: 'closed' | 'killed' = 'closed') {
  const world = new SimulatedJournal({ segmentBytes, flushBytes: 1 });
  const old = await world.start();
  const shard = await old.storage.createShard('s', { cleanup: 'keep' });
  for (let i = 0; i < 60; i++) await old.storage.append(shard, texts(`${i}-${'x'.repeat(100)}`));
  const written = await readAll(old, shard);
  if (end === 'closed') await old.close();
  else world.disk.kill();
  return { world, shard, written };
}

it('recovers from the WAL the records that did not reach the segment file', async () => {
  const { world, shard, written } = await writeSome(64 * 1024, 'killed');
  const { disk, clock, meta } = world;
  const file = `/data/segments/${(await world.files('log'))[0]}`;
  expect(disk.contentOf(file)?.length).toBeGreaterThan(4000);
  disk.flipBit(file, 2000, 3);

  const options = { directory: '/restored', clusterName: 'robustmq', nodeId: 2, replicationFactor: 1 };
  const from = [{ segments: '/data/segments', wal: '/data/wal' }];
  const restored = await restoreJournal(meta.connect(), { ...options, from }, { disk, clock });
  expect(restored).toMatchObject({ records: 60, lost: [] });
  const journal = await startJournal({ ...options, diskReserveBytes: 0 }, { disk, clock, meta: meta.connect() });
  expect(await readAll(journal, shard)).toEqual(written);
  await journal.close();
});

it('is readable across a gap between two segments', async () => {
  const { world, shard, written } = await writeSome(2048);
  const { disk, clock, meta } = world;
  const [, second = ''] = await world.files('log');
  const file = await disk.open(`/data/segments/${second}`, 'read-write');
  await file.truncate(1000);
  await file.close();

  const options = { directory: '/restored', clusterName: 'robustmq', nodeId: 2, replicationFactor: 1 };
  const from = [{ segments: '/data/segments', wal: '/data/wal' }];
  const { records, lost } = await restoreJournal(meta.connect(), { ...options, from }, { disk, clock });
  const [gap] = lost;
  expect(lost).toEqual([expect.objectContaining({ shard, end: 'known' })]);
  const journal = await startJournal({ ...options, diskReserveBytes: 0 }, { disk, clock, meta: meta.connect() });
  const isThere = (line: string) =>
    Number.parseInt(line, 10) < (gap?.from ?? 0) || Number.parseInt(line, 10) >= (gap?.to ?? 0);
  expect(records).toBeLessThan(written.length);
  expect(await readAll(journal, shard)).toEqual(written.filter(isThere));
  await journal.close();
});

it.each([0, 1])(
  'reports no loss for the offsets that an earlier restore skipped, with %d newer records',
  async (newer) => {
    const { world, shard } = await writeSome(64 * 1024);
    const { disk, clock, meta } = world;
    const restore = async (nodeId: number, source: string) => {
      const options = { directory: `/node${nodeId}`, clusterName: 'robustmq', nodeId, replicationFactor: 1 };
      const from = [{ segments: `${source}/segments`, wal: `${source}/wal` }];
      return { options, ...(await restoreJournal(meta.connect(), { ...options, from }, { disk, clock })) };
    };
    const { options } = await restore(2, '/data');
    const journal = await startJournal({ ...options, diskReserveBytes: 0 }, { disk, clock, meta: meta.connect() });
    if (newer > 0) await journal.storage.append(shard, texts('newer'));
    await journal.close();
    expect(await restore(3, '/node2')).toMatchObject({ records: 60 + newer, lost: [] });
    expect(await restore(4, '/node3')).toMatchObject({ records: 60 + newer, lost: [] });
  },
);

describe('a journal that is restored from two damaged replicas', () => {
  /** Creates a second directory with the same segments. */
  async function copied() {
    const { world, shard, written } = await writeSome(64 * 1024);
    const { disk, clock, meta } = world;
    await disk.makeDirectory('/copy/segments');
    const [name = ''] = await world.files('log');
    const copy = await disk.open(`/copy/segments/${name}`, 'read-write');
    await copy.write([disk.contentOf(`/data/segments/${name}`) ?? Buffer.alloc(0)], 0);
    await copy.close();
    const restore = async () => {
      const options = { directory: '/restored', clusterName: 'robustmq', nodeId: 2, replicationFactor: 1 };
      const from = ['/data', '/copy'].map((path) => ({ segments: `${path}/segments`, wal: `${path}/wal` }));
      const { records, lost } = await restoreJournal(meta.connect(), { ...options, from }, { disk, clock });
      const journal = await startJournal({ ...options, diskReserveBytes: 0 }, { disk, clock, meta: meta.connect() });
      const found = await readAll(journal, shard, lost.at(-1)?.to); // after the lost records
      await journal.close();
      return { records, lost, found };
    };
    const damage = (path: string, position: number) => disk.flipBit(`${path}/segments/${name}`, position, 3);
    return { written, damage, restore };
  }

  it('has the records of both', async () => {
    const { written, damage, restore } = await copied();
    damage('/data', 2000);
    damage('/copy', 5000);
    expect(await restore()).toEqual({ records: 60, lost: [], found: written });
  });

  it('reports the records that both lack, and is readable after them', async () => {
    const { written, damage, restore } = await copied();
    damage('/data', 2000);
    damage('/copy', 2000);
    const { records, lost, found } = await restore();
    expect(records).toBe(59);
    const from = 60 - found.length - 1;
    expect(lost).toEqual([expect.objectContaining({ shard: 's', from, to: from + 1, end: 'known' })]);
    expect(found).toEqual(written.slice(from + 1));
    expect(found.length).toBeGreaterThan(0);
  });
});
