import { describe, expect, it } from '@jest/globals';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { until } from '@robustmq/stdx/internal/waits';
import type { Offset, ShardConfig } from '@robustmq/storage-adapter';
import type { JournalDisk } from '../src/disk/journal-disk.js';
import { JOURNAL_KEYS } from '../src/model/meta-records.js';
import type { JournalOptions } from '../src/model/options.js';
import { assembleShard } from '../src/recovery/assemble-shard.js';
import { JournalMetadataStore } from '../src/registry/journal-metadata-store.js';
import { putTierTombstone } from '../src/registry/transaction-builders.js';
import { type RunningJournal, startEngine } from '../src/start-journal.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const SMALL: Partial<JournalOptions> = {
  segmentBytes: 2048,
  compactSegmentBytes: 2048,
  tailCacheBytes: 0,
  indexIntervalBytes: 256,
  flushBytes: 1,
  segmentAgeMs: 365 * 86_400_000,
  tierAfterMs: 10_000,
  tierKeepLocalBytes: 0,
  tierKeepShardBytes: 0,
  tierPartBytes: 700,
  tierCacheBytes: 0,
};
const DAY_MS = 86_400_000;
const all = { maxRecords: 1_000, maxBytes: 1e9 };
const offset = (value: number) => value as Offset;

/** Creates a shard with a hundred records in many closed segments, all on disk. */
async function filled(world: SimulatedJournal, config: ShardConfig = { cleanup: 'keep' }) {
  world.hasObjects = true;
  const journal = await world.start();
  const shard = await journal.storage.createShard('s', config);
  const expected: string[] = [];
  for (let i = 0; i < 100; i++) {
    const text = `${i}-${'x'.repeat(100)}`;
    const record = { payload: Buffer.from(text), key: `k${i % 5}` };
    const { firstOffset } = await journal.storage.append(shard, [record]);
    expected.push(`${firstOffset}:${text}`);
  }
  await journal.checkpoint();
  return { journal, shard, expected };
}

async function tier(world: SimulatedJournal, journal: RunningJournal): Promise<void> {
  world.clock.advance(10_000);
  await journal.runMaintenance();
}

const codeOf = async (promise: Promise<unknown>) =>
  await promise.then(
    () => 'done',
    (error: { code: string }) => error.code,
  );

/** Gives the journal's objects the keys of release 0.14, which name no uploader. */
async function useKeysWithoutUploader(world: SimulatedJournal): Promise<void> {
  const shortened = (key: string) => key.replace(/(-\d{4})-\d{10}/, '$1');
  const meta = world.meta.connect();
  for (const { key, value } of (await meta.range({ prefix: JOURNAL_KEYS.segments })).kvs)
    await meta.put(key, Buffer.from(shortened(value.toString())));
  for (const [key, object] of [...world.objects.objects]) {
    world.objects.objects.delete(key);
    world.objects.objects.set(shortened(key), object);
  }
}

describe('two clusters under one prefix', () => {
  /** Both have the same history, and so the same shard uids and epochs. Only their timestamps differ. */
  async function twoClusters() {
    const [one, other] = [new SimulatedJournal(SMALL), new SimulatedJournal(SMALL)];
    other.clock.advance(1);
    return { one, other, first: await filled(one), second: await filled(other) };
  }

  it('upload under different keys, and delete only their own objects', async () => {
    const { one, other, first, second } = await twoClusters();
    await tier(one, first.journal);
    const foreign = one.objects.keys;
    for (const [key, object] of one.objects.objects) other.objects.objects.set(key, object);
    await tier(other, second.journal);
    expect(other.objects.keys).toHaveLength(2 * foreign.length);
    expect(await other.files('log')).toHaveLength(2);
    other.clock.advance(2 * DAY_MS);
    await second.journal.runMaintenance();
    expect(await readAll(second.journal, second.shard)).toEqual(second.expected);
    await second.journal.storage.deleteShard(second.shard);
    await Promise.all([first.journal.close(), second.journal.close()]);
    expect(other.objects.keys).toEqual(foreign);
  });

  it('keep an object that the other one has stored under a key without an uploader', async () => {
    const { one, other, first, second } = await twoClusters();
    await tier(one, first.journal);
    await tier(other, second.journal);
    await Promise.all([first.journal.close(), second.journal.close()]);
    for (const world of [one, other]) await useKeysWithoutUploader(world);
    const journal = await one.start();
    expect(await readAll(journal, first.shard)).toEqual(first.expected);
    const replaced = [...other.objects.objects].filter(([key]) => key.includes('/0000000002-0000/'));
    expect(one.objects.keys).toEqual(expect.arrayContaining(replaced.map(([key]) => key)));
    for (const [key, object] of replaced) one.objects.objects.set(key, object);
    await journal.storage.deleteShard(first.shard);
    await journal.close();
    expect(replaced).not.toEqual([]);
    expect(one.objects.keys).toEqual(replaced.map(([key]) => key).sort());
  });

  it.each(['trim', 'deleteShard'] as const)('retry the failed deletions of a %s after a restart', async (action) => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard } = await filled(world);
    await tier(world, journal);
    const uploaded = world.objects.keys;
    world.objects.state = 'away';
    await (action === 'trim' ? journal.storage.trim(shard, offset(100)) : journal.storage.deleteShard(shard));
    await journal.close();
    expect(world.objects.keys).toEqual(uploaded);
    world.objects.state = 'answers';
    const again = await world.start();
    await again.runMaintenance();
    expect(world.objects.keys.filter((key) => uploaded.includes(key))).toEqual([]);
    expect((await world.meta.connect().range({ prefix: JOURNAL_KEYS.tierTombstones })).kvs).toEqual([]);
    await again.close();
  });

  it('keep the objects of a shard whose deletion has failed after its tombstones were written', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    await tier(world, journal);
    const meta = world.meta.connect();
    const segments = await new JournalMetadataStore(meta, 1).segmentsOf(1);
    await meta.transact({ when: [], then: segments.flatMap(({ record }) => putTierTombstone(record)) });
    await journal.runMaintenance();
    expect(await readAll(journal, shard)).toEqual(expected);
    await journal.close();
  });
});

describe('tiering', () => {
  it('keeps the newest records of each shard on disk, so that they can be read during an outage', async () => {
    const world = new SimulatedJournal({ ...SMALL, tierKeepShardBytes: 8_000 });
    const { journal, shard, expected } = await filled(world);
    const files = await world.files('log');
    await tier(world, journal);
    expect((await world.files('log')).length).toBeLessThan(files.length);
    world.objects.state = 'away';
    expect(await readAll(journal, shard, 70)).toEqual(expected.slice(70));
    await journal.close();
  });

  it('uploads closed segments that are old enough, removes their files, and still reads them', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    const files = (await world.files('log')).length;
    expect(files).toBeGreaterThan(4);
    await journal.runMaintenance();
    expect(world.objects.keys).toEqual([]); // too young
    await tier(world, journal);
    expect(await world.files('log')).toHaveLength(2); // the newest closed one and the open one
    expect(world.objects.keys.filter((key) => key.endsWith('/index'))).toHaveLength(files - 1);
    expect(await readAll(journal, shard)).toEqual(expected);
    expect(await readAll(journal, shard, 37)).toEqual(expected.slice(37));
    expect(await journal.storage.offsetAtTime(shard, 0)).toBe(0);
    await journal.close();

    const again = await world.start();
    expect(await readAll(again, shard)).toEqual(expected);
    const requests = world.objects.requests;
    await tier(world, again);
    expect(world.objects.requests - requests).toBeLessThan(10); // nothing is uploaded twice
    await again.close();
  });

  it('retains the configured number of bytes on disk', async () => {
    const world = new SimulatedJournal({ ...SMALL, tierKeepLocalBytes: 7_000 });
    const { journal } = await filled(world);
    await tier(world, journal);
    let bytes = 0;
    for (const name of await world.files('log')) {
      const file = await world.disk.open(`/data/segments/${name}`, 'read');
      bytes += await file.size();
      await file.close();
    }
    expect(bytes).toBeGreaterThanOrEqual(7_000);
    expect(bytes).toBeLessThan(7_000 + 2 * 2_048);
    await journal.close();
  });

  it('reports that the object store is unavailable, and resumes when it returns', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    world.objects.state = 'away';
    await tier(world, journal);
    expect((await world.files('log')).length).toBeGreaterThan(4);
    world.objects.state = 'answers';
    await tier(world, journal);
    world.objects.state = 'away';
    expect(await codeOf(journal.storage.read(shard, { ...all, from: offset(3) }))).toBe('UNAVAILABLE');
    const page = await journal.storage.read(shard, { ...all, from: offset(95) });
    expect(page.records.length).toBeGreaterThan(0); // local segments are still readable
    await journal.storage.append(shard, texts('more'));
    world.objects.state = 'answers';
    expect(await readAll(journal, shard)).toEqual([...expected, '100:more']);
    await journal.close();
  });

  it('closes although the store hangs, and resumes the upload after a restart', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    world.objects.state = 'silent';
    world.clock.advance(10_000);
    void journal.runMaintenance();
    expect(await readAll(journal, shard)).toEqual(expected); // from the disk
    let isClosed = false;
    const closing = journal.close().then(() => {
      isClosed = true;
    });
    for (let seconds = 0; seconds < 10 && !isClosed; seconds++) await world.clock.advanceAndSettle(1_000);
    await closing;
    world.objects.state = 'answers';
    const again = await world.start();
    await tier(world, again);
    expect(await world.files('log')).toHaveLength(1); // nothing was appended since
    expect(await readAll(again, shard)).toEqual(expected);
    await again.close();
  });

  it('rejects a damaged and a missing object, and retains nothing from a bad transfer', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    await tier(world, journal);
    const [first = '', , , ...others] = world.objects.keys.filter((key) => !key.endsWith('/index'));
    world.objects.flipBit(first, 150);
    const reading = journal.storage.read(shard, { ...all, from: offset(0) });
    expect(await codeOf(reading)).toBe('FAILED');
    expect(errorMessage(await reading.catch((error: unknown) => error))).toMatch(/objects under .* are corrupt/);
    world.objects.flipBit(first, 150);
    expect(await readAll(journal, shard)).toEqual(expected); // a bad transfer is discarded
    const missing = others[0] ?? '';
    const kept = world.objects.objects.get(missing);
    world.objects.objects.delete(missing);
    expect(await codeOf(readAll(journal, shard))).toBe('FAILED');
    if (kept) world.objects.objects.set(missing, kept);
    await journal.close();
  });

  it('keeps the file if the uploaded object fails verification', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    const files = await world.files('log');
    const put = world.objects.objects.set.bind(world.objects.objects);
    world.objects.objects.set = (key, object) => {
      if (key.endsWith('/index')) return put(key, object);
      object.bytes[object.bytes.length - 1] = (object.bytes.at(-1) ?? 0) ^ 1;
      return put(key, object);
    };
    await tier(world, journal);
    expect(await world.files('log')).toEqual(files);
    expect(await readAll(journal, shard)).toEqual(expected);
    await journal.close();
  });

  it('reads a segment whose file was lost or damaged from its objects', async () => {
    const world = new SimulatedJournal({ ...SMALL, tierKeepLocalBytes: 1_000_000 });
    const { journal, shard, expected } = await filled(world);
    await tier(world, journal);
    const [lost = '', damaged = ''] = await world.files('log');
    await journal.close();
    await world.disk.remove(`/data/segments/${lost}`);
    const file = await world.disk.open(`/data/segments/${damaged}`, 'read-write');
    await file.write([Buffer.from('damage')], 500);
    await file.close();
    const again = await world.start();
    expect(await readAll(again, shard)).toEqual(expected);
    await again.close();
    world.hasObjects = false;
    const without = await world.start();
    const reading = without.storage.read(shard, { ...all, from: offset(0) });
    expect(await codeOf(reading)).toBe('UNAVAILABLE');
    expect(errorMessage(await reading.catch((error: unknown) => error))).toMatch(/journal\.tier/);
    await without.close();
  });

  it('removes the objects of segments that trim, retention and deletion remove', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard } = await filled(world, { cleanup: 'delete', retentionMs: DAY_MS });
    await tier(world, journal);
    const before = world.objects.keys;
    await journal.storage.trim(shard, offset(50));
    await until(() => world.objects.keys.length !== before.length, { step: () => world.clock.advanceAndSettle(0) }); // not awaited
    expect(await codeOf(journal.storage.read(shard, { ...all, from: offset(49) }))).toBe('OFFSET_OUT_OF_RANGE');
    expect((await readAll(journal, shard))[0]).toMatch(/^50:/);
    world.clock.advance(2 * DAY_MS);
    await journal.runMaintenance();
    await journal.runMaintenance();
    expect(world.objects.keys.filter((key) => before.includes(key))).toEqual([]);
    await journal.close();
  });

  it('removes orphans after a day, but no object that the metadata references', async () => {
    const world = new SimulatedJournal({ ...SMALL, isTierExclusive: true });
    const { journal, shard, expected } = await filled(world);
    await tier(world, journal);
    const named = world.objects.keys;
    const cut = named.slice(0, 3).map((key) => key.replace(/\d{4}-\d{10}\/(\d{4}|index)$/, '9999/$1'));
    for (const key of cut)
      world.objects.objects.set(key, { bytes: Buffer.from('x'), modifiedMs: world.clock.wallTime() });
    world.objects.objects.set('segments/of-somebody', { bytes: Buffer.from('x'), modifiedMs: 0 });
    world.clock.advance(DAY_MS - 1);
    await journal.runMaintenance();
    expect(world.objects.keys).toEqual([...named, ...cut, 'segments/of-somebody'].sort());
    world.clock.advance(DAY_MS / 4);
    await journal.runMaintenance();
    expect(world.objects.keys).toEqual([...named, 'segments/of-somebody'].sort());
    expect(await readAll(journal, shard)).toEqual(expected);
    await journal.storage.deleteShard(shard);
    await journal.close();
    expect(world.objects.keys).toEqual(['segments/of-somebody']);
  });

  it('does not report a removed file as missing while the WAL still has the end of its segment', async () => {
    const world = new SimulatedJournal({ ...SMALL, checkpointBytes: 1 << 20 });
    world.hasObjects = true;
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const append = async (count: number) => {
      for (let i = 0; i < count; i++) await journal.storage.append(shard, texts('x'.repeat(200)));
    };
    await append(3);
    await journal.checkpoint();
    await append(40);
    await tier(world, journal);
    await tier(world, journal);
    expect(await world.files('log')).toHaveLength(2);
    const again = await world.killAndStart();
    const found = await readAll(again, shard);
    expect(found).toHaveLength(43);
    await again.close();
  });

  it('serves readers while files are being removed', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard, expected } = await filled(world);
    let isDone = false;
    const tiering = tier(world, journal).finally(() => {
      isDone = true;
    });
    const reader = async () => {
      while (!isDone) {
        expect(await readAll(journal, shard)).toEqual(expected);
        // the disk needs no event-loop iterations
        await new Promise((resolve) => world.clock.setImmediate(() => resolve(undefined)));
      }
    };
    await Promise.all([tiering, reader(), reader(), reader()]);
    await journal.close();
  });

  it('skips compacted shards', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal } = await filled(world, { cleanup: 'compact' });
    await tier(world, journal);
    expect(world.objects.keys).toEqual([]);
    await journal.close();
  });

  it('recovers the producers after a restart if older segments are only in the store', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard } = await filled(world);
    const producer = { id: 'p', epoch: 1, sequence: 0 };
    const first = await journal.storage.append(shard, texts('once'), { producer });
    for (let i = 0; i < 40; i++) await journal.storage.append(shard, texts(`after ${'y'.repeat(90)}`));
    await journal.checkpoint();
    await tier(world, journal);
    let again = await world.killAndStart();
    expect(await again.storage.append(shard, texts('once'), { producer })).toEqual(first);
    await again.close();
    again = await world.start();
    expect(await again.storage.append(shard, texts('once'), { producer })).toEqual(first);
    await again.close();
  });

  it('recovers the producers in a takeover if no disk has the newest segment', async () => {
    const world = new SimulatedJournal(SMALL);
    const { journal, shard } = await filled(world);
    const producer = { id: 'p', epoch: 1, sequence: 0 };
    const { firstOffset } = await journal.storage.append(shard, texts('once'), { producer });
    await journal.close();
    await tier(world, await world.start()); // the restart closed what was open

    const deps = { disk: world.disk, clock: world.clock, meta: world.meta.connect() };
    const other = { ...world.options, directory: '/other', nodeId: 2 };
    const engine = await startEngine(other, { ...deps, objects: world.objects.connect(world.clock) });
    const [{ files }] = engine.disks.all as readonly [JournalDisk]; // it has one directory
    const registry = new JournalMetadataStore(deps.meta, 2);
    const registered = await registry.findShard(shard);
    const segments = (await registry.segmentsOf(registered?.record.uid ?? 0)).map(({ record }) => record);
    const open = segments.at(-1);
    const newest = segments.at(-2);
    if (!registered || !open || !newest?.tier) throw new Error('the newest closed segment is in the store');
    const takeOver = () =>
      assembleShard(
        { registered, segments, open },
        {
          disks: engine.disks,
          files,
          remote: engine.replication.remote, // has no effect
          tier: engine.tiered,
          producersMax: 100,
          indexIntervalBytes: 256,
        },
      );
    world.objects.flipBit(`${newest.tier.objects}/0000`, 100);
    expect(await codeOf(takeOver())).toBe('CORRUPT'); // it waits, because an incomplete table would duplicate an append
    world.objects.flipBit(`${newest.tier.objects}/0000`, 100);
    const { producers } = await takeOver();
    expect(producers.admit(producer, 1, 1_000)).toEqual({ kind: 'repeated', firstOffset });
    await engine.close();
  });
});
