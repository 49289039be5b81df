// Tests a node with several disks, one of which fills up, fails, is swapped or is missing.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import type { ShardConfig, ShardId } from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import { lostRanges } from '../src/lost-nodes/declare-nodes-lost.js';
import type { JournalOptions } from '../src/model/options.js';
import { JournalMetadataStore } from '../src/registry/journal-metadata-store.js';
import type { ObjectStore } from '../src/segment/object-store.js';
import { type RunningJournal, startJournal } from '../src/start-journal.js';
import { MemoryObjectStore } from '../src/testing/memory-object-store.js';
import { SimMounts } from '../src/testing/simulation/sim-mounts.js';
import { readAll, texts } from './simulated-journal.js';

const MiB = 1 << 20;
const KEEP: ShardConfig = { cleanup: 'keep' };
const SHARDS = ['s0', 's1', 's2', 's3'] as const;

/** A machine with disks at /a and /b, each of 16 MiB. */
class Machine {
  readonly disks = { '/a': newDisk('a'), '/b': newDisk('b') };
  readonly mounts = new SimMounts(this.disks);
  readonly clock = new ManualClock();
  readonly meta = createMemoryMeta({ clock: this.clock });
  readonly acknowledged = new Map<string, string[]>();

  async start(options: Partial<JournalOptions> = {}, objects?: ObjectStore): Promise<RunningJournal> {
    const given = { directory: ['/a', '/b'], diskReserveBytes: 0, walFileBytes: 64 * 1024, flushBytes: 1, ...options };
    const deps = { disk: this.mounts, clock: this.clock, meta: this.meta.connect() };
    return await startJournal(given, objects ? { ...deps, objects } : deps);
  }

  kill(): void {
    for (const disk of Object.values(this.disks)) disk.kill();
  }

  /** Appends one record, and remembers it for comparison with later reads. */
  async append({ storage }: RunningJournal, shard: string, value: string): Promise<void> {
    const { firstOffset } = await storage.append(shard as ShardId, texts(value)); // created
    this.acknowledged.set(shard, [...(this.acknowledged.get(shard) ?? []), `${firstOffset}:${value}`]);
  }

  async fill(journal: RunningJournal, shards: readonly string[] = SHARDS): Promise<void> {
    await Promise.all(shards.map((shard) => journal.storage.createShard(shard, KEEP))); // all at once, as a broker does
    for (let i = 0; i < 5; i++) for (const shard of shards) await this.append(journal, shard, `${shard} ${i}`);
  }

  async expectAll(journal: RunningJournal): Promise<void> {
    for (const [shard, records] of this.acknowledged) expect(await readAll(journal, shard as ShardId)).toEqual(records); // created
  }

  /** Runs the disk maintenance rounds. */
  async settle(): Promise<void> {
    for (let i = 0; i < 4; i++) await this.clock.advanceAndSettle(1000);
  }
}

function newDisk(name: string): SimDisk {
  const disk = new SimDisk(createPrng(name));
  disk.capacityBytes = 16 * MiB;
  return disk;
}

const shardsOn = ({ disks }: RunningJournal) =>
  Object.fromEntries(disks.map(({ directory, shards }) => [directory, shards]));

/** Returns the shards whose appends a disk currently rejects. */
async function refusedOf(machine: Machine, journal: RunningJournal, code: string): Promise<string[]> {
  const refused: string[] = [];
  for (const shard of SHARDS) {
    const error = await machine.append(journal, shard, 'tried').then(
      () => undefined,
      (reason: unknown) => reason,
    );
    if (error) expect(error).toMatchObject({ code });
    if (error) refused.push(shard);
  }
  return refused;
}

describe('a node with two disks', () => {
  it('spreads its shards across them, and has all shards after a restart and a kill', async () => {
    const machine = new Machine();
    let journal = await machine.start();
    await machine.fill(journal);
    expect(shardsOn(journal)).toEqual({ '/a': 2, '/b': 2 });
    await journal.close();
    journal = await machine.start();
    await machine.expectAll(journal);
    await machine.fill(journal);
    machine.kill();
    journal = await machine.start();
    await machine.expectAll(journal);
    expect(shardsOn(journal)).toEqual({ '/a': 2, '/b': 2 });
    await journal.close();
  });

  it('reports a hung disk and makes its shards wait, because their appends have no outcome yet', async () => {
    const machine = new Machine();
    const journal = await machine.start();
    await machine.fill(journal);
    let answer = () => {};
    const answered = new Promise<void>((resolve) => {
      answer = resolve;
    });
    machine.disks['/b'].before = () => answered;
    const appended = SHARDS.map((shard) => machine.append(journal, shard, 'under way'));
    for (let i = 0; i < 2; i++) await machine.settle();
    expect(journal.disks.map(({ status }) => status)).toEqual([
      { kind: 'writable' },
      { kind: 'read-only', reason: expect.stringMatching(/^a write that started at 2\S+Z has not completed; check/) },
    ]);
    expect(shardsOn(journal)).toEqual({ '/a': 2, '/b': 2 });
    answer();
    await Promise.all(appended);
    expect(journal.disks.map(({ status }) => status.kind)).toEqual(['writable', 'writable']);
    await machine.settle();
    await machine.expectAll(journal);
    expect(shardsOn(journal)).toEqual({ '/a': 2, '/b': 2 });
    await journal.close();
  });

  it.each([
    { what: 'loses what it was given last', pages: 'dropped' },
    { what: 'keeps more than it ever said', pages: undefined },
  ] as const)('continues with one disk when the other fails a sync and $what', async ({ pages }) => {
    const machine = new Machine();
    let journal = await machine.start({ tailCacheBytes: 0, flushBytes: MiB });
    await machine.fill(journal);
    machine.disks['/b'].failNext('datasync', { code: 'EIO', ...(pages ? { pages } : {}) });
    const refused = await refusedOf(machine, journal, 'FAILED');
    expect(refused).toHaveLength(2);
    expect(journal.status.kind).toBe('writable');
    expect(journal.disks.map(({ directory, status }) => [directory, status.kind])).toEqual([
      ['/a', 'writable'],
      ['/b', 'failed'],
    ]);
    await machine.expectAll(journal);
    await machine.settle();
    expect(shardsOn(journal)).toEqual({ '/a': 4, '/b': 0 });
    for (const shard of SHARDS) await machine.append(journal, shard, 'after');
    await machine.expectAll(journal);
    if (pages) for (const disk of Object.values(machine.disks)) disk.crash();
    else machine.kill();
    journal = await machine.start();
    await machine.expectAll(journal);
    await journal.close();
  });

  it.each([
    ['/a', '/b'],
    ['/b', '/a'],
  ] as const)(
    'frees trimmed data after records that %s had not written to its files when it failed',
    async (failed, other) => {
      const machine = new Machine();
      const journal = await machine.start({ flushBytes: MiB, segmentBytes: 300 });
      await machine.fill(journal);
      machine.disks[failed].failNext('datasync', { code: 'EIO' });
      expect(await refusedOf(machine, journal, 'FAILED')).toHaveLength(2);
      await machine.settle();
      expect(shardsOn(journal)).toEqual({ [failed]: 0, [other]: 4 });
      await machine.fill(journal);
      await journal.checkpoint();
      for (const shard of SHARDS as unknown as readonly ShardId[])
        await journal.storage.trim(shard, (await journal.storage.describeShard(shard)).end); // created
      const { kvs } = await machine.meta.connect().range({ prefix: 'journal/segments/' });
      expect(kvs).toHaveLength(SHARDS.length); // the shards that accept appends
      const files = (await machine.mounts.list(`${other}/segments`)).filter((name) => name.endsWith('.log'));
      expect(files.length).toBeLessThanOrEqual(SHARDS.length);
      await journal.close();
    },
  );

  it('moves the shards of a full disk to the other disk, and creates new shards there', async () => {
    const machine = new Machine();
    let journal = await machine.start({ diskReserveBytes: MiB, flushBytes: MiB, tailCacheBytes: 0 });
    await machine.fill(journal);
    machine.disks['/a'].capacityBytes = machine.disks['/a'].usedBytes + 1000;
    await machine.clock.advanceAndSettle(1000);
    await machine.settle();
    expect(shardsOn(journal)).toEqual({ '/a': 0, '/b': 4 });
    await machine.fill(journal);
    await machine.fill(journal, ['new']);
    expect(shardsOn(journal)).toEqual({ '/a': 0, '/b': 5 });
    await machine.expectAll(journal);
    machine.disks['/a'].capacityBytes = 16 * MiB;
    machine.kill();
    journal = await machine.start();
    await machine.expectAll(journal);
    await journal.close();
  });

  it('uses an added disk for new segments of existing shards, compacted or not', async () => {
    const machine = new Machine();
    let journal = await machine.start({ directory: '/a' });
    await machine.fill(journal);
    await journal.storage.createShard('keys', { cleanup: 'compact' });
    const put = (key: string, value: string) =>
      journal.storage.append('keys' as ShardId, [{ key, payload: Buffer.from(value) }]); // created
    await put('k', 'old');
    await put('other', 'kept');
    await journal.close();
    journal = await machine.start({ compactSegmentAgeMs: 1 });
    expect(shardsOn(journal)).toEqual({ '/a': 3, '/b': 2 });
    await machine.fill(journal);
    await put('k', 'new');
    await machine.clock.advanceAndSettle(1000);
    await journal.runMaintenance();
    await journal.runMaintenance();
    expect(await readAll(journal, 'keys' as ShardId)).toEqual(
      ['1:other', '2:new'].map((text) => text.replace('other', 'kept')),
    );
    await machine.expectAll(journal);
    await journal.close();
    journal = await machine.start();
    await machine.expectAll(journal);
    await journal.storage.trim('s3' as ShardId, (await journal.storage.describeShard('s3' as ShardId)).end);
    expect(await readAll(journal, 's3' as ShardId)).toEqual([]);
    await journal.close();
  });
});

it('offloads records that a disk had not written to its files when it failed', async () => {
  const machine = new Machine();
  const options = {
    flushBytes: MiB,
    segmentBytes: 300,
    tailCacheBytes: 0,
    tierAfterMs: 0,
    tierKeepLocalBytes: 0,
    tierKeepShardBytes: 0,
  };
  const journal = await machine.start(options, new MemoryObjectStore(createPrng('objects')).connect(machine.clock));
  await machine.fill(journal);
  machine.disks['/b'].failNext('datasync', { code: 'EIO' });
  expect(await refusedOf(machine, journal, 'FAILED')).toHaveLength(2);
  await machine.settle();
  await machine.fill(journal);
  await journal.checkpoint();
  await journal.runMaintenance();
  const { segments } = await new JournalMetadataStore(machine.meta.connect(), 1).load();
  const closed = [...segments.values()].flat().filter(({ state }) => state === 'closed');
  expect(closed.length).toBeGreaterThan(SHARDS.length);
  expect(closed.filter(({ tier }) => tier === undefined)).toEqual([]);
  await machine.expectAll(journal);
  await journal.close();
});

describe('a missing disk', () => {
  it('that had the only replica of a segment prevents startup, and is named', async () => {
    const machine = new Machine();
    let journal = await machine.start();
    await machine.fill(journal);
    await journal.close();
    machine.mounts.unmount('/b');
    await expect(machine.start()).rejects.toMatchObject({
      code: 'DISK_MISSING',
      message: expect.stringMatching(/last seen in \/b, and nowhere else; \/b cannot be used: .* Mount or repair it/),
    });
    await expect(machine.start({ directory: '/a' })).rejects.toMatchObject({ code: 'DISK_REPLACED' });
    machine.mounts.mount('/b', newDisk('empty'));
    await expect(machine.start()).rejects.toMatchObject({ code: 'DISK_REPLACED' });
    machine.mounts.mount('/b', machine.disks['/b']);
    journal = await machine.start();
    await machine.expectAll(journal);
    await journal.close();
  });

  it('that never existed is an error', async () => {
    const machine = new Machine();
    await expect(machine.start({ directory: ['/a', '/c'] })).rejects.toMatchObject({
      code: 'DISK_MISSING',
      message: expect.stringContaining('/c does not exist'),
    });
    await (await machine.start()).close();
    await expect(machine.start({ directory: ['/a', '/b', '/c'] })).rejects.toMatchObject({ code: 'DISK_MISSING' });
  });

  it('can be declared lost: its records become a gap, its offsets are not reused, and the rest remains', async () => {
    const machine = new Machine();
    let journal = await machine.start({ segmentBytes: 300 });
    await machine.fill(journal);
    const ends = new Map<string, number>();
    for (const shard of SHARDS) ends.set(shard, (await journal.storage.describeShard(shard as ShardId)).end);
    await journal.close();
    machine.mounts.mount('/b', newDisk('empty'));
    const refusal: unknown = await machine.start().catch((error: unknown) => error);
    const [lost = ''] = /[0-9a-f-]{36}/.exec(String(refusal)) ?? [];
    for (const options of [{ lostDisks: [lost] }, {}]) {
      journal = await machine.start(options);
      for (const shard of SHARDS) {
        const records = await readAll(journal, shard as ShardId);
        const { end } = await journal.storage.describeShard(shard as ShardId);
        const isWhole = records.length > 0 && records[0] === machine.acknowledged.get(shard)?.[0];
        if (isWhole) expect(records).toEqual(machine.acknowledged.get(shard));
        else expect(end).toBeGreaterThan(ends.get(shard) ?? 0);
        const recorded = (await lostRanges(machine.meta.connect())).filter((range) => range.shard === shard);
        expect(recorded).toMatchObject(isWhole ? [] : [{ from: 0, end: 'unknown', cause: 'lostDisk' }]);
        await machine.append(journal, shard, 'after');
        expect((await readAll(journal, shard as ShardId)).at(-1)).toMatch(/:after$/);
      }
      await journal.runMaintenance();
      await journal.close();
    }
  });
});

describe('compaction', () => {
  it('continues across records that a disk had not written to its files when it failed', async () => {
    const machine = new Machine();
    const shards = ['k0', 'k1'] as unknown as readonly ShardId[]; // created next
    let journal = await machine.start({ flushBytes: MiB, compactSegmentAgeMs: 1 });
    await Promise.all(shards.map((shard) => journal.storage.createShard(shard, { cleanup: 'compact' })));
    const put = async (value: string) => {
      const record = { key: 'k', payload: Buffer.from(value) };
      return await Promise.allSettled(shards.map((shard) => journal.storage.append(shard, [record])));
    };
    await put('old');
    machine.disks['/b'].failNext('datasync', { code: 'EIO' });
    expect((await put('refused by one')).map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    await machine.settle();
    expect(shardsOn(journal)).toEqual({ '/a': 2, '/b': 0 });
    await put('newest');
    for (let i = 0; i < 3; i++) {
      await journal.checkpoint();
      await machine.settle();
      await journal.runMaintenance();
    }
    for (const shard of shards) expect(await readAll(journal, shard)).toEqual([expect.stringMatching(/:newest$/)]);
    machine.kill();
    journal = await machine.start();
    for (const shard of shards) expect(await readAll(journal, shard)).toEqual([expect.stringMatching(/:newest$/)]);
    await journal.close();
  });

  it('continues across the records of a disk that was declared lost', async () => {
    const machine = new Machine();
    const shards = ['k0', 'k1'] as unknown as readonly ShardId[]; // created next
    let journal = await machine.start();
    await Promise.all(shards.map((shard) => journal.storage.createShard(shard, { cleanup: 'compact' })));
    const put = async (value: string) => {
      for (const shard of shards) await journal.storage.append(shard, [{ key: 'k', payload: Buffer.from(value) }]);
    };
    await put('old');
    await journal.close();
    machine.mounts.mount('/b', newDisk('empty'));
    const refusal: unknown = await machine.start().catch((error: unknown) => error);
    const [lost = ''] = /[0-9a-f-]{36}/.exec(String(refusal)) ?? [];
    for (const value of ['new', 'newest']) {
      journal = await machine.start({ lostDisks: [lost] });
      await put(value);
      await journal.close();
    }
    journal = await machine.start();
    await journal.runMaintenance();
    for (const shard of shards) expect(await readAll(journal, shard)).toEqual([expect.stringMatching(/:newest$/)]);
    await journal.close();
  });
});

describe('directories that do not belong together', () => {
  it('are rejected: a duplicate, a copy, or a directory of another node', async () => {
    const machine = new Machine();
    await expect(machine.start({ directory: ['/a', '/a/'] })).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    const journal = await machine.start();
    await expect(machine.start()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    await journal.close();
    await expect(machine.start({ nodeId: 2 })).rejects.toMatchObject({ code: 'DIRECTORY_FOREIGN' });
    const identity = machine.disks['/a'].contentOf('/a/journal.json') ?? Buffer.alloc(0);
    const file = await machine.mounts.open('/b/journal.json', 'read-write');
    await file.write([identity], 0);
    await expect(machine.start()).rejects.toMatchObject({
      code: 'DIRECTORY_FOREIGN',
      message: expect.stringContaining('/b is a copy'),
    });
  });
});

it('a full disk gets back the space of the write-ahead log', async () => {
  const machine = new Machine();
  const options = { directory: '/a', diskReserveBytes: MiB / 4, walFileBytes: 16_384 };
  let journal = await machine.start(options);
  await machine.fill(journal);
  for (let i = 0; i < 40; i++) await machine.append(journal, 's0', 'x'.repeat(8000));
  await machine.settle();
  machine.disks['/a'].capacityBytes = machine.disks['/a'].usedBytes + MiB / 5;
  await machine.settle();
  await machine.settle();
  expect(await refusedOf(machine, journal, 'DISK_FULL')).toEqual([]);
  machine.kill();
  journal = await machine.start(options);
  await machine.expectAll(journal);
  await journal.close();
});
