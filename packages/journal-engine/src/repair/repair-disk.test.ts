import { beforeAll, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { type Offset, type ShardId, StorageError } from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import { type RunningJournal, startJournal } from '../start-journal.js';
import { inspectJournal, repairJournal } from './repair-disk.js';

const IDENTITY = { clusterName: 'test', nodeId: 1 };
const SHARDS = ['orders', 'states', 'alarms'];
/** Written last, because damage to the last write is indistinguishable from a torn write. */
const LAST = 'last';

/** The number of attempts. */
const TRIES = 40;
const DIRECTORY = '/data/journal';

/** A disk after `kill -9`, and the metadata at that time. */
let used: {
  readonly files: ReadonlyMap<string, Buffer>;
  readonly kvs: readonly (readonly [string, Buffer])[];
  /** By shard and offset. */
  readonly records: ReadonlyMap<string, ReadonlyMap<number, string>>;
};

beforeAll(async () => {
  const disk = new SimDisk(createPrng('used'));
  const meta = createMemoryMeta();
  for (let life = 0; life < 3; life++) {
    const journal = await start(disk, meta);
    for (const name of [...SHARDS, LAST]) {
      if (life === 0) await journal.storage.createShard(name, { cleanup: 'keep' });
      for (let i = 0; i < 20; i++)
        await journal.storage.append(name as ShardId, [
          record(`${name} ${life} ${i} a`),
          record(`${name} ${life} ${i} b`),
        ]);
      if (life === 1) await journal.checkpoint();
    }
    if (life === 2) {
      const records = new Map<string, ReadonlyMap<number, string>>();
      for (const name of SHARDS) records.set(name, await readAll(journal, name));
      const { kvs } = await meta.range({ prefix: 'journal/' });
      used = { files: await filesOf(disk), kvs: kvs.map(({ key, value }) => [key, value] as const), records };
    }
    await journal.close();
  }
});

const record = (text: string) => ({ payload: Buffer.from(text) });

async function filesOf(disk: SimDisk): Promise<ReadonlyMap<string, Buffer>> {
  const files = new Map<string, Buffer>();
  for (const directory of [DIRECTORY, `${DIRECTORY}/wal`, `${DIRECTORY}/segments`]) {
    for (const name of await disk.list(directory)) {
      const content = disk.contentOf(`${directory}/${name}`);
      if (content && name !== 'ballast') files.set(`${directory}/${name}`, Buffer.from(content));
    }
  }
  return files;
}

async function diskWith(files: ReadonlyMap<string, Buffer>): Promise<SimDisk> {
  const disk = new SimDisk(createPrng('damaged'));
  for (const directory of [DIRECTORY, `${DIRECTORY}/wal`, `${DIRECTORY}/segments`]) await disk.makeDirectory(directory);
  for (const [path, bytes] of files) {
    const file = await disk.open(path, 'read-write');
    await file.write([bytes], 0);
    await file.datasync();
    await file.close();
  }
  return disk;
}

function start(disk: SimDisk, meta: MemoryMeta): Promise<RunningJournal> {
  return startJournal(
    { ...IDENTITY, directory: DIRECTORY, diskReserveBytes: 0, walFileBytes: 64 * 1024 },
    { disk, meta },
  );
}

/** Returns all records by offset. Like a session, it continues after damaged records. */
async function readAll(journal: RunningJournal, shard: string): Promise<Map<number, string>> {
  const found = new Map<number, string>();
  for (let next = 0; ; ) {
    const wanted = { from: next as Offset, maxRecords: 1000, maxBytes: 1 << 20 };
    const page = await journal.storage.read(shard as ShardId, wanted).catch((error: unknown) => {
      if (error instanceof StorageError && error.resumeOffset !== undefined) return error.resumeOffset;
      throw error;
    });
    if (typeof page === 'number') {
      next = page;
      continue;
    }
    for (const { payload, offset } of page.records) found.set(offset, payload.toString());
    next = page.next;
    if (page.next === page.end) return found;
  }
}

async function metaAsItWas(): Promise<MemoryMeta> {
  const meta = createMemoryMeta();
  for (const [key, value] of used.kvs) await meta.put(key, value);
  return meta;
}

const DAMAGES = ['flipped', 'zeroed', 'cut', 'gone'] as const;
const ZEROED_BYTES = 4096;

/** Damages the written part of a file. Returns undefined for a deleted file. */
function damaged(bytes: Buffer, how: (typeof DAMAGES)[number], prng: Prng) {
  const written = bytes.findLastIndex((byte) => byte !== 0) + 1;
  if (how === 'gone') return { at: 0, bytes: undefined };
  const at = prng.between(0, Math.max(0, written - 8));
  if (how === 'cut') return { at, bytes: bytes.subarray(0, at) };
  const from = how === 'zeroed' ? at - (at % ZEROED_BYTES) : at;
  const to = from + (how === 'zeroed' ? ZEROED_BYTES : 8);
  const changed = bytes.map((byte, i) => {
    if (i < from || i >= to) return byte;
    return how === 'zeroed' ? 0 : byte ^ prng.between(1, 255);
  });
  return { at: from, bytes: Buffer.from(changed) };
}

interface Outcome {
  readonly place: string;
  readonly start: 'refused' | 'went on';
  readonly lost: number;
}

/** Damages a copy, repairs it if it does not start, and compares the missing records with the reported ones. */
async function tryOnce(prng: Prng, how: (typeof DAMAGES)[number], files: readonly string[]): Promise<Outcome> {
  const path = prng.pick(files);
  const { bytes, at } = damaged(used.files.get(path) ?? Buffer.alloc(0), how, prng);
  const place = `${path} ${how} at ${at}`;
  const left = new Map(used.files);
  if (bytes) left.set(path, bytes);
  else left.delete(path);
  const disk = await diskWith(left);
  const meta = await metaAsItWas();
  const options = { ...IDENTITY, directories: [DIRECTORY] };
  const deps = { disk, meta };
  const named = (await inspectJournal(options, deps)).flatMap(({ lost }) => lost);
  const first = await start(disk, meta).catch((error: unknown) => error);
  if (first instanceof Error) await repairJournal({ ...options, stamp: 'now' }, deps);
  const journal = first instanceof Error ? await start(disk, meta) : (first as RunningJournal);
  let lost = 0;
  for (const shard of SHARDS) {
    const found = await readAll(journal, shard);
    const wrong: object[] = [];
    for (const [offset, text] of used.records.get(shard) ?? []) {
      const isNamed = named.some((range) => range.shard === shard && range.from <= offset && offset < range.to);
      if (isNamed) lost++;
      else if (found.get(offset) !== text) wrong.push({ place, shard, offset, text, found: found.get(offset) });
    }
    expect(wrong).toEqual([]);
    // No offset is reused.
    const { firstOffset } = await journal.storage.append(shard as ShardId, [record('next')]);
    expect({ place, isBehind: firstOffset >= 120 }).toEqual({ place, isBehind: true });
    expect((await readAll(journal, shard)).get(firstOffset)).toBe('next');
  }
  await journal.close();
  return { place, start: first instanceof Error ? 'refused' : 'went on', lost };
}

describe('a disk with a damaged file', () => {
  it.each(DAMAGES)('starts after a repair, and lacks only the reported records: %s', async (how) => {
    const prng = createPrng(`damaged disks: ${how}`);
    const outcomes: Outcome[] = [];
    const files = [...used.files.keys()];
    const ofLog = files.filter((file) => !file.includes('/segments/'));
    for (let i = 0; i < TRIES; i++) outcomes.push(await tryOnce(prng, how, i % 3 === 0 ? files : ofLog));
    if (how === 'flipped') expect(Math.max(...outcomes.map(({ lost }) => lost))).toBeLessThanOrEqual(4); // two writes
    expect(new Set(outcomes.map(({ start: how }) => how))).toEqual(new Set(['refused', 'went on']));
  });
});

describe('an empty disk in place of one with unreplicated records', () => {
  it.each(['before', 'after'])('is still refused following a repair %s its first start', async (when) => {
    const disk = await diskWith(new Map([[`${DIRECTORY}/.mounted`, Buffer.from('yes')]]));
    const meta = await metaAsItWas();
    const expectRefusal = () => expect(start(disk, meta)).rejects.toMatchObject({ code: 'DISK_REPLACED' });
    if (when === 'after') await expectRefusal();
    expect(await repairJournal({ ...IDENTITY, directories: [DIRECTORY], stamp: 'now' }, { disk, meta })).toEqual([]);
    await expectRefusal();
  });
});
