// Repair, restore and the removal of lost nodes, with a power loss, a crash or a concurrent change in between.

import { describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { Offset } from '@robustmq/storage-adapter';
import { copyFiles } from '@robustmq/wal';
import type { SimDisk } from '@robustmq/wal/testing';
import { assertNotGivenUp, declareNodesLost } from '../src/lost-nodes/declare-nodes-lost.js';
import { restoreJournal } from '../src/lost-nodes/restore-journal.js';
import { decodeSegment, encodeRecord, JOURNAL_KEYS, type SegmentRecord } from '../src/model/meta-records.js';
import { repairJournal } from '../src/repair/repair-disk.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const NODE = { clusterName: 'robustmq', nodeId: 1 };
const RECORDS = 5;

/** A running journal whose records are in the write-ahead log only. */
async function withRecords() {
  const world = new SimulatedJournal(NODE);
  const journal = await world.start();
  const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
  for (let i = 0; i < RECORDS; i++) await journal.storage.append(shard, texts(`${i}-${'x'.repeat(1000)}`));
  return { world, journal, shard, written: await readAll(journal, shard) };
}

/** Loses power repeatedly. Each loss consumes random numbers, which changes what the next one loses. */
function varyNextCrash(disk: SimDisk, seed: number): void {
  for (let crashes = 0; crashes <= seed; crashes++) disk.crash();
}

describe('a repair', () => {
  const DAMAGES = {
    'has a damaged checkpoint': async (disk: SimDisk) => disk.flipBit('/data/wal/checkpoint', 20, 0),
    'is missing': async (disk: SimDisk) => {
      await disk.remove('/data/wal/0000000001.wal');
      await disk.syncDirectory('/data/wal');
    },
  };

  async function damaged(damage: (disk: SimDisk) => Promise<void>, seed = 0) {
    const made = await withRecords();
    const { disk, meta } = made.world;
    varyNextCrash(disk, seed);
    await damage(disk);
    const repair = () => repairJournal({ ...NODE, directories: ['/data'], stamp: 'now' }, { disk, meta });
    return { ...made, repair };
  }

  /** Loses power before the given sync of the repair, repeats the repair, and appends a record. */
  async function interrupted(damage: (disk: SimDisk) => Promise<void>, { sync = -1, seed = 0 } = {}) {
    const { world, shard, repair } = await damaged(damage, seed);
    const { disk } = world;
    let syncs = 0;
    disk.before = ({ kind, path }) => {
      const isSync = kind === 'datasync' || kind === 'syncDirectory';
      if (isSync && !path.includes('before-repair') && syncs++ === sync) disk.haltAfter(0);
    };
    await repair().catch(() => {});
    disk.before = undefined;
    disk.crash();
    await repair();
    const journal = await world.start();
    const { firstOffset } = await journal.storage.append(shard, texts('next'));
    const from = 0 as Offset; // the start of the shard
    const readable = await journal.storage.read(shard, { from, maxRecords: RECORDS, maxBytes: 1 << 16 }).then(
      ({ records }) => records.length,
      () => 0,
    );
    await journal.close();
    return { syncs, readable, reusesOffset: firstOffset < RECORDS };
  }

  it.each([
    ['has a damaged checkpoint', RECORDS],
    ['is missing', 0],
  ] as const)('of a log that %s survives a power loss at any step', async (how, readable) => {
    const damage = DAMAGES[how];
    const { syncs } = await interrupted(damage);
    for (let sync = 0; sync <= syncs; sync++) {
      for (let seed = 0; seed < 4; seed++) {
        const found = await interrupted(damage, { sync, seed });
        expect({ sync, seed, ...found }).toMatchObject({ sync, seed, readable, reusesOffset: false });
      }
    }
  });

  it('turns a disk with replicated segments into a new one, and removes its identity first', async () => {
    const { world, repair } = await damaged(DAMAGES['is missing']);
    const { disk, meta } = world;
    for (const { key, value } of (await meta.range({ prefix: JOURNAL_KEYS.segments })).kvs) {
      const segment = decodeSegment(key, value);
      await meta.put(key, encodeRecord({ ...segment, replicas: [...segment.replicas, diskOf(2)] }));
    }
    // The simulated disk moves nothing between directories.
    const rename = jest.spyOn(disk, 'rename').mockResolvedValue();
    await repair();
    expect(rename.mock.calls).toEqual(
      ['journal.json', 'wal', 'segments'].map((name) => [`/data/${name}`, `/data/before-repair-now/${name}`]),
    );
  });
});

describe('a restore', () => {
  async function restore({ disk, clock, meta }: SimulatedJournal, ...directories: string[]) {
    const from = directories.map((path) => ({ segments: `${path}/segments`, wal: `${path}/wal` }));
    const options = { ...NODE, directory: '/restored', replicationFactor: 1, from };
    return await restoreJournal(meta.connect(), options, { disk, clock });
  }

  it.each([0, 1, 2, 3])('is durable when it returns (seed %d)', async (seed) => {
    const { world, journal, shard, written } = await withRecords();
    await journal.close();
    varyNextCrash(world.disk, seed);
    await restore(world, '/data');
    world.disk.crash();
    const restored = await world.start({ directory: '/restored' });
    expect(await readAll(restored, shard)).toEqual(written);
    await restored.close();
  });

  it('drops the tail of a stale replica whose offsets a later segment has', async () => {
    const { world, journal, shard, written } = await withRecords();
    const copy = async (from: string, to: string) => {
      await copyFiles(world.disk, { from, to });
      for (const part of ['wal', 'segments'])
        await copyFiles(world.disk, { from: `${from}/${part}`, to: `${to}/${part}` });
    };
    await copy('/data', '/survivor');
    await journal.storage.append(shard, texts('on one replica only'));
    world.disk.kill();
    const survivor = await world.start({ directory: '/survivor' });
    await survivor.storage.append(shard, texts('acknowledged'));
    await survivor.close();

    await restore(world, '/data', '/survivor');
    const restored = await world.start({ directory: '/restored' });
    expect(await readAll(restored, shard)).toEqual([...written, `${RECORDS}:acknowledged`]);
    await restored.close();
  });
});

const diskOf = (node: number) => ({ node, incarnation: `disk-${node}` });

describe('the removal of lost nodes', () => {
  const SEGMENT = JOURNAL_KEYS.segment(1, 1);
  const OPEN: SegmentRecord = { epoch: 1, state: 'open', base: 0, generation: 0, replicas: [1, 2, 3].map(diskOf) };
  const LOST = { nodes: [2, 3], survivor: 1, nowMs: 0 };

  async function threeNodes() {
    const meta = createMemoryMeta();
    for (const { node, incarnation } of OPEN.replicas)
      await meta.put(
        JOURNAL_KEYS.node(node),
        encodeRecord({ incarnation, disks: [{ incarnation, directory: '/data' }] }),
      );
    const shard = { name: 's', uid: 1, config: { cleanup: 'keep' }, epoch: 1, logStart: 0, replication: 3 } as const;
    await meta.put(JOURNAL_KEYS.shard('s'), encodeRecord(shard));
    await meta.put(SEGMENT, encodeRecord(OPEN));
    return meta;
  }

  it('rejects a returning disk after a crash at any step and a second attempt', async () => {
    for (let steps = 0, isDone = false; !isDone; steps++) {
      const meta = await threeNodes();
      const transact = meta.transact.bind(meta);
      let taken = 0;
      const crashing = jest
        .spyOn(meta, 'transact')
        .mockImplementation((request) => (taken++ < steps ? transact(request) : Promise.reject(new Error('crash'))));
      await declareNodesLost(meta, LOST).catch(() => {});
      isDone = taken <= steps;
      crashing.mockRestore();
      await declareNodesLost(meta, LOST);
      for (const { incarnation } of LOST.nodes.map(diskOf))
        await expect(assertNotGivenUp(meta, '/data', incarnation)).rejects.toMatchObject({ code: 'DISK_GIVEN_UP' });
    }
  });

  it('does not reopen a segment that its writer closes meanwhile', async () => {
    const meta = await threeNodes();
    const closed: SegmentRecord = { ...OPEN, state: 'closed', end: 10, bytes: 100, digest: 1 };
    const transact = meta.transact.bind(meta);
    const racing = jest.spyOn(meta, 'transact').mockImplementation(async (request) => {
      if (request.then.some((operation) => 'put' in operation && operation.put.key === SEGMENT)) {
        racing.mockRestore();
        await meta.put(SEGMENT, encodeRecord(closed));
      }
      return await transact(request);
    });
    await declareNodesLost(meta, LOST);
    const { kvs } = await meta.range({ prefix: JOURNAL_KEYS.segments });
    expect(kvs.map(({ key, value }) => decodeSegment(key, value))).toMatchObject([closed, { state: 'open', base: 10 }]);
  });
});
