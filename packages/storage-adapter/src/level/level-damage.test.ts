import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { Level } from 'level';
import { LevelDatabase } from './level-database.js';
import { recordKey } from './level-keys.js';
import { LevelShardStorage } from './level-shard-storage.js';

const DAMAGED = { code: 'FAILED', message: expect.stringContaining('LevelShardStorage.salvage(') };
let root: string;
let directory: string;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'level-damage-'));
  directory = join(root, 'data');
});
afterEach(() => {
  jest.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

const labels = (count: number) => Array.from({ length: count }, (_, index) => `m${index}`);
const fileOf = (pattern: RegExp) =>
  join(
    directory,
    fs
      .readdirSync(directory)
      .sort()
      .findLast((name) => pattern.test(name)) ?? '',
  );
const log = () => fileOf(/\.log$/);
const table = () => fileOf(/\.ldb$/);
const manifest = () => fileOf(/^MANIFEST/);
const asIfCrashed = () => fs.rmSync(join(directory, 'CLOSED'));
const openDatabase = () => LevelDatabase.open({ directory, cacheBytes: 0, writeBufferBytes: 1 << 24 }, systemClock);

function noise(bytes: number): Buffer {
  const prng = createPrng(bytes);
  return Buffer.from(Array.from({ length: bytes }, () => prng.between(0, 255)));
}

/** A negative position counts from the end. */
function flip(path: string, position: number): void {
  const bytes = fs.readFileSync(path);
  const at = position < 0 ? bytes.length + position : position;
  bytes.writeUInt8(bytes.readUInt8(at) ^ 0x10, at);
  fs.writeFileSync(path, bytes);
}

/** Appends each label in a batch of its own, and returns the position of each batch in the log. */
async function store(names: readonly string[], bytes = 300): Promise<number[]> {
  await using storage = await LevelShardStorage.open({ directory });
  await storage.ensureShard('s');
  const starts: number[] = [];
  for (const name of names) {
    starts.push(fs.statSync(log()).size);
    await storage.append('s', [{ key: name, tags: ['all'], payload: labelledPayload(name, bytes) }]);
  }
  return starts;
}

async function stored(at = directory): Promise<string[]> {
  await using storage = await LevelShardStorage.open({ directory: at });
  const { records } = await storage.read('s', { from: 0, maxRecords: 10_000, maxBytes: 1 << 26 });
  return records.map(({ payload }) => checkedLabelOf(payload));
}

describe('after a clean close', () => {
  it.each<[string, () => void]>([
    ['a changed last byte of the log', () => flip(log(), -1)],
    ['a shortened log', () => fs.truncateSync(log(), fs.statSync(log()).size - 1)],
    ['an emptied log', () => fs.truncateSync(log(), 0)],
    ['a missing log', () => fs.rmSync(log())],
    ['a changed table', () => flip(table(), 100)],
    ['a shortened table', () => fs.truncateSync(table(), 100)],
    ['a missing table', () => fs.rmSync(table())],
    ['a shortened manifest', () => fs.truncateSync(manifest(), fs.statSync(manifest()).size - 1)],
    ['a missing manifest', () => fs.rmSync(manifest())],
    ['a missing CURRENT', () => fs.rmSync(join(directory, 'CURRENT'))],
  ])('refuses %s, also in a copy, and changes no data', async (_, damage) => {
    await store(['a']);
    await store(['b']);
    damage();
    const contents = () =>
      fs
        .readdirSync(directory)
        .flatMap((name) => (/^(\d|[CM])/.test(name) ? [name, fs.readFileSync(join(directory, name), 'hex')] : []));
    const before = contents();
    fs.cpSync(directory, join(root, 'copy'), { recursive: true });
    await expect(stored()).rejects.toMatchObject(DAMAGED);
    await expect(stored(join(root, 'copy'))).rejects.toMatchObject(DAMAGED);
    await LevelShardStorage.salvage({ directory, target: join(root, 'target') });
    expect(contents()).toEqual(before);
  });

  it('checks blocks that are larger than one read, and a compressed index', async () => {
    await store(labels(100), 5000);
    await store([]);
    await using storage = await LevelShardStorage.open({ directory });
    await storage.createShard('large');
    await storage.append('large', [{ payload: noise(2_200_000) }]);
    await storage.close();
    await store([]);
    expect(await stored()).toEqual(labels(100));
    flip(table(), 2_150_000);
    await expect(stored()).rejects.toMatchObject(DAMAGED);
  });

  it('ignores files that are not live, and a damaged record of the close', async () => {
    await store(['a']);
    await store(['b']);
    for (const name of ['000001.log', '009999.ldb', 'MANIFEST-009998'])
      fs.writeFileSync(join(directory, name), noise(99));
    flip(join(directory, 'CLOSED'), 20);
    expect(await stored()).toEqual(['a', 'b']);
  });

  it('accepts a torn log once a release that knows no record of the close has opened the database', async () => {
    await store(['a']);
    const earlier = new Level(directory);
    await earlier.put('z', 'torn');
    await earlier.close();
    flip(log(), -1);
    expect([fs.existsSync(join(directory, 'CLOSED')), await stored()]).toEqual([true, ['a']]);
  });

  it('accepts the torn record of a failed write', async () => {
    await store(['a']);
    const database = await openDatabase();
    jest.spyOn(Level.prototype, 'batch').mockImplementationOnce(() => {
      fs.appendFileSync(log(), noise(20));
      throw new Error('IO error: No space left on device');
    });
    await expect(database.write([{ type: 'del', key: Buffer.of(1) }], { sync: true })).rejects.toThrow('No space');
    await database.close();
    expect(await stored()).toEqual(['a']);
  });

  it('closes and starts without space for the record of the close', async () => {
    const storage = await LevelShardStorage.open({ directory });
    fs.symlinkSync(join(root, 'missing', 'file'), join(directory, 'CLOSED'));
    await storage.close();
    asIfCrashed();
    fs.writeFileSync(join(directory, 'CLOSED'), '');
    await store(['a']);
    expect(await stored()).toEqual(['a']);
  });
});

describe('after a crash', () => {
  it.each<[string, (tail: Buffer) => Buffer]>([
    ['part of a header', (tail) => tail.subarray(0, 3)],
    ['part of a fragment', (tail) => tail.subarray(0, 500)],
    ['only the first fragments', (tail) => tail.subarray(0, -30_000)],
    ['zeros', (tail) => Buffer.alloc(tail.length)],
    ['garbage', (tail) => noise(tail.length)],
    ['a hole before intact fragments', (tail) => tail.fill(0, 1000, 5096)],
    ['the blocks of an earlier log', () => Buffer.concat([noise(9), fs.readFileSync(log()).subarray(0, 3000)])],
  ])('accepts and logs a last batch that is %s', async (_, tear) => {
    const [, , start = 0] = await store(labels(3), 100_000);
    asIfCrashed();
    const bytes = fs.readFileSync(log());
    fs.writeFileSync(log(), Buffer.concat([bytes.subarray(0, start), tear(bytes.subarray(start))]));
    const warn = jest.fn();
    await (await LevelShardStorage.open({ directory, logger: { ...nullLogger, warn } })).close();
    expect([warn.mock.calls.length, await stored()]).toEqual([1, labels(2)]);
  });

  it('accepts a hole in writes that were not synced, before one whose sync did not finish', async () => {
    await store(['a']);
    const database = await openDatabase();
    for (let offset = 0; offset < 500; offset++)
      await database.write([{ type: 'del', key: recordKey(9, offset) }], { sync: false });
    await database.write([{ type: 'put', key: recordKey(9, 0), value: noise(50) }], { sync: true });
    await database.close();
    asIfCrashed();
    fs.writeFileSync(log(), fs.readFileSync(log()).fill(0, 4096, 8192));
    expect(await stored()).toEqual(['a']);
  });

  it('accepts a cut-off record whose payload is a log', async () => {
    await store(labels(20));
    const payload = fs.readFileSync(log());
    directory = join(root, 'other');
    await using storage = await LevelShardStorage.open({ directory });
    await storage.append(await storage.createShard('s'), [{ payload }]);
    await storage.close();
    asIfCrashed();
    fs.truncateSync(log(), fs.statSync(log()).size - 100);
    expect(await stored()).toEqual([]);
  });

  it.each([
    ['checksum', 5, 0],
    ['length', 5, 5],
    ['type', 5, 6],
    ['sequence number', 5, 8],
    ['payload', 5, 100],
    ['payload', 8, 100],
  ])('refuses a changed %s in batch %d of 10', async (_, batch, at) => {
    const starts = await store(labels(10));
    asIfCrashed();
    flip(log(), (starts[batch] ?? 0) + at);
    await expect(stored()).rejects.toMatchObject(DAMAGED);
  });

  it.each([Buffer.alloc(60), noise(3), Buffer.from('junk\x05\0\x01 that fits')])(
    'accepts a torn end of the manifest: %#',
    async (tail) => {
      await store(['a']);
      asIfCrashed();
      fs.appendFileSync(manifest(), tail);
      expect(await stored()).toEqual(['a']);
    },
  );

  it('refuses a broken last record of the manifest if the log that it replaced is gone', async () => {
    await store(['a']);
    const database = await openDatabase();
    await database.write([{ type: 'put', key: recordKey(9, 0), value: noise(50) }], { sync: true });
    await database.flush();
    await database.close();
    asIfCrashed();
    fs.truncateSync(manifest(), fs.statSync(manifest()).size - 1);
    await expect(stored()).rejects.toMatchObject(DAMAGED);
  });
});

it("reports a process that holds only LevelDB's lock, not its unfinished files", async () => {
  await store(['a']);
  const program = `new (require('level').Level)(process.argv[1]).open().then(() => { console.log(); process.stdin.resume(); })`;
  const child = spawn(process.execPath, ['-e', program, directory], { cwd: new URL('.', import.meta.url) });
  try {
    await once(child.stdout, 'data');
    fs.appendFileSync(manifest(), noise(3));
    const { size } = fs.statSync(manifest());
    await expect(stored()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    expect(fs.statSync(manifest()).size).toBe(size);
    fs.rmSync(table());
    await expect(stored()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    const salvaged = LevelShardStorage.salvage({ directory, target: join(root, 'target') });
    await expect(salvaged).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
  } finally {
    child.stdin.end();
    await once(child, 'exit');
  }
});

describe('salvage()', () => {
  const salvage = () => LevelShardStorage.salvage({ directory, target: join(root, 'target') });
  const salvaged = () => stored(join(root, 'target'));

  it('leaves out only the damaged batch of a log', async () => {
    const [, second = 0, third = 0] = await store(labels(200));
    flip(log(), second + 100);
    const { damagedBytes, lostShards } = await salvage();
    expect([Math.abs(damagedBytes - (third - second)) < 50, lostShards]).toEqual([true, 0]);
    expect(await salvaged()).toEqual(labels(200).filter((label) => label !== 'm1'));
  });

  it('loses nothing with a damaged manifest', async () => {
    for (const label of labels(6)) await store([label]);
    flip(manifest(), 10);
    expect([await salvage(), await salvaged()]).toEqual([{ damagedBytes: 0, lostShards: 0 }, labels(6)]);
  });

  it('loses nothing with a damaged filter', async () => {
    await store(labels(3));
    await store([]);
    flip(table(), fs.readFileSync(table()).indexOf('filter.leveldb'));
    await expect(stored()).rejects.toMatchObject(DAMAGED);
    expect([await salvage(), await salvaged()]).toEqual([{ damagedBytes: 0, lostShards: 0 }, labels(3)]);
  });

  it('assigns no offset twice, and finds records by key and tag, if a head and indexes are lost', async () => {
    await store(labels(300));
    await store([]);
    flip(table(), 10);
    await salvage();
    directory = join(root, 'target');
    await store(['new']);
    expect(await stored()).toEqual([...labels(300), 'new']);
    await using storage = await LevelShardStorage.open({ directory });
    expect(await storage.readByKey('s', { key: 'm0' })).toMatchObject({ offset: 0 });
  });

  it('keeps a shard whose name is lost under its number, and never in another shard', async () => {
    await store(labels(3));
    const database = await openDatabase();
    await database.write(
      ['Ss', 'N'].map((key) => ({ type: 'del', key: Buffer.from(key) })),
      { sync: true },
    );
    await database.close();
    expect(await salvage()).toMatchObject({ lostShards: 1 });
    directory = join(root, 'target');
    await using storage = await LevelShardStorage.open({ directory });
    expect(await storage.readByKey(await storage.createShard('s'), { key: 'm1' })).toBeUndefined();
    const [kept] = await storage.listShards('salvaged/');
    expect(kept).toBe('salvaged/1');
    const { records } = await storage.read('salvaged/1', { from: 0 });
    expect(records.map(({ key }) => key)).toEqual(labels(3));
  });

  it('refuses a target that exists, and a database that is open', async () => {
    await store(['a']);
    await expect(LevelShardStorage.salvage({ directory, target: directory })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
    await using storage = await LevelShardStorage.open({ directory });
    await expect(salvage()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    expect(await storage.describeShard('s')).toMatchObject({ end: 1 });
  });
});
