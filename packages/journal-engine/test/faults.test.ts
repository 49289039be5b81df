import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { createPrng } from '@robustmq/stdx/prng';
import type { Offset } from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import { BATCH_HEADER_BYTES, writeBatchHeader } from '../src/batch/batch-format.js';
import type { JournalDisk } from '../src/disk/journal-disk.js';
import { JournalShardStorage } from '../src/journal-shard-storage.js';
import { startEngine, startJournal } from '../src/start-journal.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const SMALL = { segmentBytes: 2048, tailCacheBytes: 0, indexIntervalBytes: 256, flushBytes: 1 };

describe('a full disk', () => {
  it('rejects appends, serves reads, loses nothing, and resumes once there is space', async () => {
    const world = new SimulatedJournal({ diskCheckIntervalMs: 1000, walFileBytes: 16 * 1024 });
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const acknowledged: string[] = [];
    const append = async (text: string) => {
      const { firstOffset } = await journal.storage.append(shard, texts(text));
      acknowledged.push(`${firstOffset}:${text}`);
    };
    for (let i = 0; i < 10; i++) await append(`before ${i}`);
    world.disk.capacityBytes = world.disk.usedBytes + 600;
    const refusals: unknown[] = [];
    for (let i = 0; i < 200; i++) {
      const tries = await Promise.allSettled([append(`a${i}-${'x'.repeat(100)}`), append(`b${i}`)]);
      for (const outcome of tries) if (outcome.status === 'rejected') refusals.push(outcome.reason);
    }
    expect(refusals.length).toBeGreaterThan(0);
    for (const refusal of refusals) expect(refusal).toMatchObject({ code: 'DISK_FULL', next: 'later' });
    expect(journal.status.kind).toBe('read-only');
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    world.disk.capacityBytes = Number.POSITIVE_INFINITY;
    for (let i = 0; i < 5 && journal.status.kind !== 'writable'; i++) await world.clock.advanceAndSettle(1000);
    // The WAL checks for space periodically, and rejects appends until the next check.
    for (let i = 0; i < 5; i++) {
      await append(`after ${i}`).catch(() => {});
      await world.clock.advanceAndSettle(2000);
    }
    await append('last');
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    expect(acknowledged.map((line) => Number(line.split(':')[0]))).toEqual(acknowledged.map((_, i) => i));
    journal = await world.killAndStart();
    expect(await readAll(journal, shard)).toEqual(acknowledged);
    await journal.close();
  });

  it('is anticipated: appends are rejected below the reserve', async () => {
    const world = new SimulatedJournal({ diskReserveBytes: 1 << 20, diskCheckIntervalMs: 1000 });
    world.disk.capacityBytes = 4 << 20;
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.storage.append(shard, texts('a'));
    world.disk.capacityBytes = world.disk.usedBytes + (1 << 19);
    await world.clock.advanceAndSettle(1000);
    await expect(journal.storage.append(shard, texts('b'))).rejects.toMatchObject({ code: 'DISK_FULL' });
    expect(await readAll(journal, shard)).toEqual(['0:a']);
    world.disk.capacityBytes = 8 << 20;
    await world.clock.advanceAndSettle(1000);
    await journal.storage.append(shard, texts('b'));
    await journal.close();
  });

  it('is anticipated in a burst between two checks', async () => {
    const world = new SimulatedJournal({ diskReserveBytes: 1 << 20, diskCheckIntervalMs: 1000 });
    world.disk.capacityBytes = 4 << 20;
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await Promise.allSettled(
      Array.from({ length: 100 }, () => journal.storage.append(shard, texts('x'.repeat(50_000)))),
    );
    await journal.checkpoint();
    expect(world.disk.capacityBytes - world.disk.usedBytes).toBeGreaterThan(1 << 19);
    await journal.close();
  });

  it('lets no append overtake one that was rejected for its size', async () => {
    const world = new SimulatedJournal({ diskReserveBytes: 1 << 20, diskCheckIntervalMs: 1000 });
    world.disk.capacityBytes = 4 << 20;
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const append = (bytes: number) => journal.storage.append(shard, texts('x'.repeat(bytes)));
    const outcomes = await Promise.allSettled([900_000, 900_000, 1].map(append));
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected']);
    await append(1);
    await journal.close();
  });

  it('gets back the space of the current WAL file, and loses nothing', async () => {
    const world = new SimulatedJournal({ diskReserveBytes: 1 << 20, diskCheckIntervalMs: 1000, walFileBytes: 4 << 20 });
    world.disk.capacityBytes = 4 << 20;
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const append = () => journal.storage.append(shard, texts('x'.repeat(50_000)));
    let stored = 0;
    for (; journal.status.kind === 'writable'; stored++) {
      await append();
      await journal.checkpoint();
    }
    for (let count = 0; count < 30; count++) await world.clock.advanceAndSettle(100);
    await append();
    await journal.close();
    journal = await world.start();
    expect((await journal.storage.read(shard, { from: 0, maxBytes: 4 << 20 })).records).toHaveLength(stored + 1);
    await journal.close();
  });

  it('returns trimmed records although only large appends are rejected', async () => {
    const world = new SimulatedJournal({ diskReserveBytes: 1 << 20, diskCheckIntervalMs: 1000, walFileBytes: 1 << 16 });
    world.disk.capacityBytes = 5 << 20;
    const journal = await world.start();
    const { storage } = journal;
    const shard = await storage.createShard('s', { cleanup: 'delete' });
    const append = () => storage.append(shard, texts('x'.repeat(500_000)));
    for (let count = 0; count < 10; count++) {
      await append().catch(() => {});
      await journal.checkpoint();
      await world.clock.advanceAndSettle(1000);
    }
    await expect(append()).rejects.toMatchObject({ code: 'DISK_FULL' });
    expect(journal.status.kind).toBe('writable');
    await storage.trim(shard, (await storage.describeShard(shard)).end);
    for (let count = 0; count < 100; count++) await world.clock.advanceAndSettle(100);
    await append();
    await journal.close();
  });

  it.each(['delete', 'compact'] as const)('returns the deleted records of an open segment (%s)', async (cleanup) => {
    const options = { diskReserveBytes: 1 << 20, diskCheckIntervalMs: 1000, walFileBytes: 1 << 16 };
    const world = new SimulatedJournal(options);
    world.disk.capacityBytes = 4 << 20;
    const journal = await world.start();
    const { storage } = journal;
    const shard = await storage.createShard('s', { cleanup });
    const keys: string[] = [];
    const append = (key: string) => storage.append(shard, [{ key, payload: 'x'.repeat(20_000) }]);
    for (let count = 0; count < 500 && journal.status.kind === 'writable'; count++) {
      await append(String(count)).then(
        () => keys.push(String(count)),
        () => {},
      );
      await journal.checkpoint();
    }
    await world.clock.advanceAndSettle(1000);
    await expect(append('next')).rejects.toMatchObject({ code: 'DISK_FULL' });
    const last = keys.pop() ?? '';
    if (cleanup === 'delete') await storage.trim(shard, keys.length);
    else
      await storage.append(
        shard,
        keys.map((key) => ({ key, payload: '' })),
      );
    for (let count = 0; count < 100; count++) await world.clock.advanceAndSettle(100);
    expect(world.disk.usedBytes).toBeLessThan(3 << 19);
    await append('next');
    expect((await storage.readByKey(shard, { key: last }))?.payload).toHaveLength(20_000);
    await journal.close();
  });

  it('that is detected while a batch is being synced does not displace that batch', async () => {
    const { disk, clock, meta } = new SimulatedJournal();
    const options = { directory: '/data', diskReserveBytes: 0, walFileBytes: 64 * 1024 };
    const engine = await startEngine(options, { disk, clock, meta: meta.connect() });
    const storage = new JournalShardStorage(engine);
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    const { state } = engine.disks.all[0] as JournalDisk; // it has one directory
    const turn = () => new Promise((resolve) => clock.setImmediate(() => resolve(0)));
    let sync = () => {};
    const isSynced = new Promise<void>((resolve) => {
      sync = resolve;
    });
    disk.before = ({ kind, path }) => (kind === 'datasync' && path.includes('/wal/') ? isSynced : undefined);
    const first = storage.append(shard, texts('a'));
    await turn();
    await turn();
    const refused = storage.append(shard, texts('b'));
    state.becomeReadOnly('there is too little space');
    const outcomes = Promise.allSettled([first, refused]);
    for (let i = 0; i < 3; i++) await turn();
    sync();
    expect(await outcomes).toMatchObject([
      { status: 'fulfilled', value: { firstOffset: 0 } },
      { status: 'rejected', reason: { code: 'DISK_FULL' } },
    ]);
    state.becomeWritable();
    expect(await storage.append(shard, texts('c'))).toMatchObject({ firstOffset: 1 });
    await storage.close();
  });

  it.each(['open', 'syncDirectory'] as const)(
    'is distinguished from exhausted file descriptors in %s, after which the journal resumes',
    async (call) => {
      const world = new SimulatedJournal({ flushBytes: 1 << 20 });
      const journal = await world.start();
      const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
      await journal.storage.append(shard, texts('a'));
      world.disk.failNext(call, { code: 'EMFILE' });
      await journal.checkpoint();
      expect(journal.status).toMatchObject({ kind: 'read-only', reason: expect.stringContaining('EMFILE') });
      await world.clock.advanceAndSettle(2000);
      expect(journal.status.kind).toBe('writable');
      await journal.storage.append(shard, texts('b'));
      await journal.checkpoint();
      expect(await readAll(journal, shard)).toEqual(['0:a', '1:b']);
      await journal.close();
    },
  );

  it('lets a reader retry if no descriptor is left for a segment file', async () => {
    const world = new SimulatedJournal({ openFilesMax: 4, tailCacheBytes: 0 });
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    for (const name of 'stuvwx') {
      await journal.storage.append(await journal.storage.createShard(name, { cleanup: 'keep' }), texts('a'));
      await journal.checkpoint();
    }
    world.disk.failNext('open', { code: 'ENFILE' });
    await expect(journal.storage.read(shard)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(await readAll(journal, shard)).toEqual(['0:a']);
    await journal.close();
  });

  it('retains durable records in memory and in the WAL while their segment file cannot grow', async () => {
    const world = new SimulatedJournal({ flushBytes: 1 << 20 });
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.storage.append(shard, texts('a', 'b'));
    world.disk.failNext('write', { code: 'ENOSPC', writtenBytes: 20 });
    await journal.checkpoint();
    expect(journal.status.kind).toBe('read-only');
    expect(await readAll(journal, shard)).toEqual(['0:a', '1:b']);
    await world.clock.advanceAndSettle(2000);
    await journal.storage.append(shard, texts('c'));
    await journal.checkpoint();
    expect(await readAll(journal, shard)).toEqual(['0:a', '1:b', '2:c']);
    journal = await world.killAndStart();
    expect(await readAll(journal, shard)).toEqual(['0:a', '1:b', '2:c']);
    await journal.close();
  });
});

describe('a replica on a disk without space for its file', () => {
  it('is served to peers up to its durable length, because they would treat less as the end of the segment', async () => {
    const { disk, clock, meta } = new SimulatedJournal();
    const options = { directory: '/data', diskReserveBytes: 0, walFileBytes: 64 * 1024 };
    const engine = await startEngine(options, { disk, clock, meta: meta.connect() });
    const { store, reader } = engine.disks.all[0] as JournalDisk; // it has one directory
    const segment = { shardUid: 1, epoch: 1 };
    const batch = Buffer.alloc(BATCH_HEADER_BYTES + 10);
    const place = { ...segment, generation: 0, position: 0, baseOffset: 0, timestampMs: 1, hasProducer: false };
    writeBatchHeader(batch, { ...place, kind: 'records', recordCount: 1, offsetSpan: 1 });
    const copied = await store.copy({ ...segment, writerEpoch: 1, batches: [batch] });
    expect(copied).toEqual({ kind: 'durable', bytes: batch.length });
    disk.failNext('write', { code: 'ENOSPC' });
    const read = { kind: 'read', ...segment, generation: 0, from: { position: 0 }, maxBytes: 1000 } as const;
    expect(await reader.read(read)).toMatchObject({ kind: 'batches', position: 0, batches: batch });
    expect(engine.disks.status.kind).toBe('read-only');
    await engine.close();
  });
});

describe('a failed sync', () => {
  it('of the WAL is fatal: nothing more is acknowledged, and the next startup has all acknowledged records', async () => {
    const world = new SimulatedJournal();
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.storage.append(shard, texts('safe'));
    world.disk.failNext('datasync', { code: 'EIO', pages: 'dropped' });
    await expect(journal.storage.append(shard, texts('lost'))).rejects.toMatchObject({ code: 'FAILED' });
    await expect(journal.storage.append(shard, texts('refused'))).rejects.toMatchObject({ code: 'FAILED' });
    expect(journal.status.kind).toBe('failed');
    expect(await readAll(journal, shard)).toEqual(['0:safe']);
    world.disk.crash();
    journal = await world.start();
    expect((await readAll(journal, shard))[0]).toBe('0:safe');
    await journal.close();
  });

  it('of a segment file releases no WAL', async () => {
    const world = new SimulatedJournal({ flushBytes: 1 << 20 });
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.storage.append(shard, texts('a', 'b'));
    world.disk.failNext('datasync', { code: 'EIO', pages: 'dropped' });
    await journal.checkpoint();
    expect(journal.status.kind).toBe('failed');
    await expect(journal.storage.append(shard, texts('c'))).rejects.toMatchObject({ code: 'FAILED' });
    world.disk.crash();
    journal = await world.start();
    expect(await readAll(journal, shard)).toEqual(['0:a', '1:b']);
    await journal.close();
  });
});

describe('a failed sync during compaction', () => {
  it('is also fatal, because the next sync would succeed for records that the kernel has dropped', async () => {
    const world = new SimulatedJournal({ flushBytes: 1, compactSegmentBytes: 1024, compactSegmentAgeMs: 1 });
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'compact' });
    const put = (value: string) => journal.storage.append(shard, [{ key: 'k', payload: Buffer.from(value) }]);
    await put('old');
    await world.clock.advanceAndSettle(1000);
    await journal.runMaintenance(); // closes the segment
    await journal.checkpoint();
    const kept = await journal.storage.createShard('kept', { cleanup: 'keep' });
    await journal.storage.append(kept, texts('a'));
    await world.clock.advanceAndSettle(1000); // in its file, not synced
    await put('new');
    await world.clock.advanceAndSettle(1000);
    let failed = 0;
    world.disk.before = ({ kind, path }) => {
      if (kind !== 'datasync' || !path.includes('/segments/') || failed++ > 0) return;
      world.disk.failNext('datasync', { code: 'EIO', pages: 'dropped' });
    };
    await journal.runMaintenance();
    await world.clock.advanceAndSettle(1000);
    await journal.runMaintenance();
    expect(failed).toBeGreaterThan(0);
    expect(journal.status.kind).toBe('failed');
    await journal.checkpoint();
    world.disk.before = undefined;
    world.disk.crash();
    journal = await world.start();
    expect(await readAll(journal, kept)).toEqual(['0:a']);
    await journal.close();
  });
});

describe('a flipped bit', () => {
  /** Creates a closed shard with several segments, and flips one bit in one file. */
  async function damaged(kind: 'log' | 'idx', seed: number) {
    const world = new SimulatedJournal(SMALL);
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const records: string[] = [];
    for (let i = 0; i < 60; i++) {
      const { firstOffset } = await journal.storage.append(shard, texts(`${i}-${'x'.repeat(60)}`));
      records.push(`${firstOffset}:${i}-${'x'.repeat(60)}`);
    }
    await journal.close();
    const prng = createPrng(`flip ${seed}`);
    const name = `/data/segments/${prng.pick(await world.files(kind))}`;
    world.disk.flipBit(name, prng.between(0, (world.disk.contentOf(name)?.length ?? 1) - 1), prng.between(0, 7));
    return { world, shard, records, journal: await world.start() };
  }

  // [attack 50]
  it('in a segment is detected and its range reported; the rest stays readable and the log end is unchanged', async () => {
    let refused = 0;
    for (let seed = 0; seed < 60; seed++) {
      const { journal, shard, records } = await damaged('log', seed);
      expect(await journal.storage.describeShard(shard)).toMatchObject({ logStart: 0, end: 60 });
      for (let at = 0; at < 60; at++) {
        try {
          const page = await journal.storage.read(shard, { from: at as Offset, maxRecords: 1, maxBytes: 1 });
          expect(page.records.map(({ offset, payload }) => `${offset}:${payload}`)).toEqual([records[at]]);
        } catch (error) {
          expect(error).toMatchObject({ code: 'FAILED', message: expect.stringContaining('.log is corrupt') });
          refused++;
        }
      }
      await journal.close();
    }
    expect(refused).toBeGreaterThan(30);
    expect(refused).toBeLessThan(60 * 2); // one batch of one record, or the sidecar's end
  });

  it('in a sidecar only causes a scan', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const { journal, shard, records } = await damaged('idx', seed);
      expect(await readAll(journal, shard)).toEqual(records);
      await journal.close();
    }
  });

  it('in the checkpointed part of the open segment is not treated as a torn tail', async () => {
    const world = new SimulatedJournal();
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    for (let i = 0; i < 10; i++) await journal.storage.append(shard, texts(`${i}`));
    await journal.checkpoint();
    await journal.storage.append(shard, texts('10'));
    const [name] = await world.files('log');
    const bytes = world.disk.contentOf(`/data/segments/${name}`) as Buffer;
    world.disk.flipBit(`/data/segments/${name}`, bytes.length - 1, 0);
    journal = await world.killAndStart();
    expect(await journal.storage.describeShard(shard)).toMatchObject({ end: 11 });
    expect(await readAll(journal, shard, 10)).toEqual(['10:10']);
    const read = (from: number) => journal.storage.read(shard, { from: from as Offset, maxRecords: 1, maxBytes: 1 });
    await expect(read(9)).rejects.toMatchObject({ code: 'FAILED' });
    expect((await read(8)).records).toHaveLength(1);
    await journal.storage.append(shard, texts('11'));
    journal = await world.killAndStart();
    await expect(read(9)).rejects.toMatchObject({ code: 'FAILED' });
    expect(await readAll(journal, shard, 10)).toEqual(['10:10', '11:11']);
    await journal.close();
  });
});

describe('a directory', () => {
  const deps = (world: SimulatedJournal) => ({ disk: world.disk, clock: world.clock, meta: world.meta.connect() });

  it('of another cluster, node or format is rejected and left unchanged', async () => {
    const world = new SimulatedJournal();
    await (await world.start()).close();
    const other = (options: object) => startJournal({ ...world.options, ...options }, deps(world));
    await expect(other({ clusterName: 'other' })).rejects.toMatchObject({ code: 'DIRECTORY_FOREIGN' });
    await expect(other({ nodeId: 7 })).rejects.toMatchObject({ code: 'DIRECTORY_FOREIGN' });
    await (await world.start()).close();
    const file = await world.disk.open('/data/journal.json', 'read-write');
    await file.write([Buffer.from('{"format":2,"incarnation":"x"}')], 0);
    await file.truncate(30);
    await file.close();
    await expect(world.start()).rejects.toMatchObject({ code: 'FORMAT_UNSUPPORTED' });
  });

  it('in use is rejected', async () => {
    const world = new SimulatedJournal();
    const journal = await world.start();
    await expect(world.start()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    await journal.close();
    await (await world.start()).close();
  });

  it('that is empty is not mistaken for the registered one, nor is empty metadata mistaken for the original', async () => {
    const world = new SimulatedJournal();
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.storage.append(shard, texts('a'));
    await journal.close();
    const emptied = { ...deps(world), disk: new SimDisk(createPrng('empty')) };
    await expect(startJournal(world.options, emptied)).rejects.toMatchObject({ code: 'DISK_REPLACED' });
    // Removing the node does not help, because the offsets of the lost disk must not be reused.
    const { kvs } = await world.meta.range({ prefix: 'journal/nodes/' });
    await world.meta.delete({ prefix: 'journal/nodes/' });
    await expect(startJournal(world.options, emptied)).rejects.toMatchObject({ code: 'DISK_REPLACED' });
    expect((await world.meta.range({ prefix: 'journal/nodes/' })).count).toBe(0);
    for (const { key, value } of kvs) await world.meta.put(key, value);
    const forgetful = { ...deps(world), meta: createMemoryMeta() };
    await expect(startJournal(world.options, forgetful)).rejects.toMatchObject({ code: 'DISK_UNREGISTERED' });
    await (await world.start()).close();
  });
});

describe('limits', () => {
  it('reject appends beyond the budget with an error, and recover', async () => {
    const world = new SimulatedJournal({ inflightBytesMax: 4096 });
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const many = Array.from({ length: 10 }, () => journal.storage.append(shard, texts('x'.repeat(1000))));
    const outcomes = await Promise.allSettled(many);
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(4);
    for (const outcome of outcomes)
      if (outcome.status === 'rejected') expect(outcome.reason).toMatchObject({ code: 'OVERLOADED', next: 'later' });
    await journal.storage.append(shard, texts('x'.repeat(8000)));
    expect(await readAll(journal, shard)).toHaveLength(5);
    await journal.close();
  });
});
