import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { Level } from 'level';
import { parseOffset } from '../contract/argument-validation.js';
import { codeOf, record, texts } from '../suite/suite-context.js';
import { LevelShardStorage } from './level-shard-storage.js';

/** The faults for the next LevelDB calls, in order. */
let faults: { call: 'batch' | 'open'; message: string; written?: 'whole'; skip?: number }[] = [];
/** Awaited by each batch after LevelDB has accepted it. */
let hold: Promise<void> | undefined;

/** The options of each batch. */
const batchOptions: unknown[] = [];

function fault(call: 'batch' | 'open') {
  const at = faults.findIndex((one) => one.call === call);
  const found = faults[at];
  if (found?.skip) {
    found.skip--;
    return undefined;
  }
  return at < 0 ? undefined : faults.splice(at, 1)[0];
}

interface LooseLevel {
  batch(): { write(options: unknown): Promise<void> };
  open(...args: unknown[]): Promise<void>;
}

// The real class with fewer types: its overloads cannot be overridden one by one.
const LooseLevel = Level as unknown as new (...args: unknown[]) => LooseLevel;

/** A LevelDB with injectable faults. */
class FailingLevel extends LooseLevel {
  override batch(): ReturnType<LooseLevel['batch']> {
    const batch = super.batch();
    const write = batch.write.bind(batch);
    batch.write = async (options) => {
      batchOptions.push(options);
      const met = fault('batch');
      if (!met || met.written === 'whole') await write(options);
      await hold;
      if (met) throw levelError(met.message);
    };
    return batch;
  }

  override async open(...args: unknown[]): Promise<void> {
    const met = fault('open');
    if (met) throw levelError(met.message);
    await super.open(...args);
  }
}

it('other accounts on the machine cannot access the messages', async () => {
  const within = path.join(directory, 'messages');
  const storage = await LevelShardStorage.open({ directory: within }, { clock: new ManualClock() });
  await storage.close();
  expect((await fs.stat(within)).mode & 0o777).toBe(0o750);
});

it('an append is synced before it is acknowledged', async () => {
  const shard = await storage.createShard('synced', { cleanup: 'keep' });
  batchOptions.length = 0;
  await storage.append(shard, [record('a')]);
  expect(batchOptions).toEqual([{ sync: true }]);
});

function levelError(message: string): Error {
  return Object.assign(new Error(message), { code: 'LEVEL_IO_ERROR' });
}

const FULL = 'IO error: 000005.log: No space left on device';
let directory: string;
let clock: ManualClock;
let storage: LevelShardStorage;

const open = async () => {
  // Cast back to the real class.
  storage = await LevelShardStorage.open({ directory }, { clock, level: FailingLevel as unknown as typeof Level });
};

/** The kinds of all keys in the database, in order. */
async function keysLeft(): Promise<string> {
  await storage.close();
  const level = new Level<Buffer, Buffer>(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
  const keys = await level.keys().all();
  await level.close();
  await open();
  return keys.map((key) => key.toString('latin1', 0, 1)).join('');
}

/**
 * Advances time until the keys match, because sweeping runs in the background and across restarts. Each look interrupts
 * it, and its I/O takes real time, so the rounds grow.
 */
async function expectKeysInTime(expected: string): Promise<void> {
  let found = '';
  for (let round = 0; round < 20 && found !== expected; round++) {
    for (let i = 0; i < 40 * (round + 1) ** 2; i++) await clock.advanceAndSettle(1000);
    found = await keysLeft();
  }
  expect(found).toBe(expected);
}

const everything = { from: parseOffset(0), maxRecords: 100, maxBytes: 10_000 };

beforeEach(async () => {
  faults = [];
  hold = undefined;
  directory = await fs.mkdtemp(path.join(os.tmpdir(), 'level-'));
  clock = new ManualClock();
  await open();
});
afterEach(async () => {
  await storage.close();
  await fs.rm(directory, { recursive: true, force: true });
});

describe('a failing LevelDB', () => {
  it('fails the appends of one batch if nothing was written', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a')]);
    faults.push({ call: 'batch', message: FULL });
    const producer = { id: 'p', epoch: 1, sequence: 0 };
    const lost = [
      codeOf(storage.append(shard, [record('b')], { producer })),
      codeOf(storage.append(shard, [record('c')])),
    ];
    expect(await Promise.all(lost)).toEqual(['DISK_FULL', 'DISK_FULL']);
    expect(await storage.append(shard, [record('b')], { producer })).toEqual({ firstOffset: 1, lastOffset: 1 });
    await storage.close();
    await open();
    expect(texts((await storage.read(shard, everything)).records)).toEqual(['a', 'b']);
  });

  it('also fails the appends queued after that batch', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    let release = () => {};
    hold = new Promise((resolve) => {
      release = resolve;
    });
    faults.push({ call: 'batch', message: FULL });
    const first = codeOf(storage.append(shard, [record('first')]));
    await clock.advanceAndSettle(1);
    const behind = codeOf(storage.append(shard, [record('behind')]));
    release();
    expect([await first, await behind]).toEqual(['DISK_FULL', 'DISK_FULL']);
    expect(await storage.append(shard, [record('again')])).toEqual({ firstOffset: 0, lastOffset: 0 });
  });

  it('does not reuse the number of a shard whose failed creation was applied', async () => {
    faults.push({ call: 'batch', message: FULL, written: 'whole' });
    expect(await codeOf(storage.createShard('a', { cleanup: 'keep' }))).toBe('DISK_FULL');
    const b = await storage.createShard('b', { cleanup: 'keep' });
    await storage.append(b, [record('of b')]);
    await storage.close();
    await open();
    const a = await storage.createShard('a', { cleanup: 'keep' });
    await storage.append(a, [record('of a')]);
    await storage.append(b, [record('more of b')]);
    expect(texts((await storage.read(a, everything)).records)).toEqual(['of a']);
    expect(texts((await storage.read(b, everything)).records)).toEqual(['of b', 'more of b']);
  });

  it('succeeds if the batch turns out to be written', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    faults.push({ call: 'batch', message: 'IO error: sync failed', written: 'whole' });
    expect(await storage.append(shard, [record('a')])).toEqual({ firstOffset: 0, lastOffset: 0 });
    expect(await storage.append(shard, [record('b')])).toEqual({ firstOffset: 1, lastOffset: 1 });
    expect(texts((await storage.read(shard, everything)).records)).toEqual(['a', 'b']);
  });

  it('reports an unknown outcome unless it can see that the batch was not written', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    faults.push({ call: 'batch', message: FULL });
    await expect(storage.append(shard, [record('a')])).rejects.toMatchObject({ code: 'DISK_FULL', next: 'later' });
    faults.push({ call: 'batch', message: FULL, written: 'whole' });
    await expect(storage.commitOffsets('g', [{ shard, offset: parseOffset(0) }])).rejects.toMatchObject({
      next: 'unknown',
    });
    faults.push({ call: 'batch', message: FULL, written: 'whole' }, { call: 'open', message: FULL });
    await expect(storage.append(shard, [record('b')])).rejects.toMatchObject({ code: 'DISK_FULL', next: 'unknown' });
  });

  it('is distinguished from a full disk', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    faults.push({ call: 'batch', message: 'IO error: input/output error' });
    expect(await codeOf(storage.append(shard, [record('a')]))).toBe('UNAVAILABLE');
    faults.push({ call: 'batch', message: FULL });
    expect(await codeOf(storage.commitOffsets('g', [{ shard, offset: parseOffset(1) }]))).toBe('DISK_FULL');
    expect(await storage.committedOffsets('g')).toEqual([]);
  });

  it('does not lose the generation of a group when the call is retried', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    faults.push({ call: 'batch', message: FULL });
    expect(await codeOf(storage.commitOffsets('g', [], { generation: 2 }))).toBe('DISK_FULL');
    await storage.commitOffsets('g', [], { generation: 2 });
    await storage.close();
    await open();
    const late = storage.commitOffsets('g', [{ shard, offset: parseOffset(1) }], { generation: 1 });
    expect(await codeOf(late)).toBe('GENERATION_FENCED');
  });

  it('does not lose a generation that arrives while the group is being deleted', async () => {
    await storage.commitOffsets('g', [], { generation: 2 });
    let release = () => {};
    hold = new Promise((resolve) => {
      release = resolve;
    });
    const deletion = storage.deleteGroup('g');
    await clock.advanceAndSettle(1);
    const later = storage.commitOffsets('g', [], { generation: 3 });
    release();
    await Promise.all([deletion, later]);
    expect(await codeOf(storage.commitOffsets('g', [], { generation: 2 }))).toBe('GENERATION_FENCED');
  });

  it('rejects appends while there is no space to reopen, then resumes without a gap', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a')]);
    faults.push({ call: 'batch', message: FULL, written: 'whole' }, { call: 'open', message: FULL });
    expect(await codeOf(storage.append(shard, [record('b')]))).toBe('DISK_FULL');
    expect(await codeOf(storage.append(shard, [record('c')]))).toBe('DISK_FULL');
    clock.advance(1000);
    // The rejected record was written after all, so its offset is not reused.
    expect(await storage.append(shard, [record('d')])).toEqual({ firstOffset: 2, lastOffset: 2 });
    expect(texts((await storage.read(shard, everything)).records)).toEqual(['a', 'b', 'd']);
  });

  it.each(['Too many open files', 'Too many open files in system', 'No file descriptors available'])(
    'resumes after "%s"',
    async (text) => {
      const shard = await storage.createShard('s', { cleanup: 'keep' });
      const message = `IO error: 000005.log: ${text}`;
      faults.push({ call: 'batch', message }, { call: 'open', message });
      expect(await codeOf(storage.append(shard, [record('a')]))).toBe('UNAVAILABLE');
      await expect(storage.append(shard, [record('b')])).rejects.toThrow('ulimit -n');
      clock.advance(1000);
      expect(await storage.append(shard, [record('c')])).toEqual({ firstOffset: 0, lastOffset: 0 });
    },
  );

  it('assigns no offset twice if LevelDB has skipped its log while reopening', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a')]);
    await storage.close();
    await open();
    await storage.append(shard, [record('b')]);
    for (const name of await fs.readdir(directory))
      if (name.endsWith('.log')) await fs.truncate(path.join(directory, name));
    faults.push({ call: 'batch', message: FULL });
    await expect(storage.append(shard, [record('c')])).rejects.toThrow('lost records');
  });

  it('verifies the log before it reopens', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    for (const text of ['altered', 'b', 'c']) await storage.append(shard, [record(text)]);
    const log = path.join(directory, '000003.log');
    await fs.writeFile(log, (await fs.readFile(log, 'latin1')).replace('altered', 'Altered'), 'latin1');
    faults.push({ call: 'batch', message: FULL });
    await expect(storage.append(shard, [record('d')])).rejects.toThrow('000003.log is corrupt');
  });

  it('accepts nothing more if it cannot be reopened or is damaged', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    faults.push({ call: 'batch', message: FULL }, { call: 'open', message: 'IO error: gone' });
    expect(await codeOf(storage.append(shard, [record('a')]))).toBe('FAILED');
    clock.advance(10_000);
    expect(await codeOf(storage.append(shard, [record('a')]))).toBe('FAILED');
    await storage.close();
    await open();
    faults.push({ call: 'batch', message: 'Corruption: bad block' });
    expect(await codeOf(storage.append(shard, [record('a')]))).toBe('FAILED');
    expect(await codeOf(storage.append(shard, [record('a')]))).toBe('FAILED');
  });

  it('finishes the deletion of a shard when it is opened again', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a', { key: 'k', tags: ['t'] })]);
    faults.push({ call: 'batch', message: 'IO error: interrupted', skip: 1 }); // the first step
    expect(await codeOf(storage.deleteShard(shard))).toBe('UNAVAILABLE');
    const again = await storage.createShard('s', { cleanup: 'keep' });
    expect(await storage.read(again, everything)).toMatchObject({ records: [], end: 0 });
    await storage.deleteShard(again);
    await storage.close();
    await open();
    expect(await storage.listShards()).toEqual([]);
    await expectKeysInTime('NV');
  });

  it('leaves nothing readable below logStart, and sweeps it later', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a', { key: 'k', tags: ['t'] }), record('b')]);
    faults.push({ call: 'batch', message: 'IO error: interrupted', skip: 1 }); // the sweep, after logStart moved
    await storage.trim(shard, parseOffset(1));
    expect(await storage.describeShard(shard)).toMatchObject({ logStart: 1, end: 2 });
    expect(await storage.readByKey(shard, { key: 'k' })).toBeUndefined();
    expect(await codeOf(storage.read(shard, everything))).toBe('OFFSET_OUT_OF_RANGE');
    expect(await keysLeft()).toBe('HKNRRSTV');
    await expectKeysInTime('HNRSV');
  });

  it('does not count unswept records toward the retention size', async () => {
    const shard = await storage.createShard('s', { cleanup: 'delete', retentionBytes: 10_000 });
    const hundreds = (count: number) => Array.from({ length: count * 100 }, () => record('10 letters'));
    await storage.append(shard, hundreds(10));
    faults.push({ call: 'batch', message: 'IO error: interrupted', skip: 1 }); // the sweep, after logStart moved
    await storage.trim(shard, parseOffset(600));
    await storage.append(shard, hundreds(4));
    await expectKeysInTime(`HN${'R'.repeat(800)}SV`);
    expect(await storage.describeShard(shard)).toMatchObject({ logStart: 600, end: 1400 });
  });

  it('sweeps records again that a power loss restored after they were deleted and counted', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a long one'), record('b')]);
    await storage.close();
    const raw = () => new Level<Buffer, Buffer>(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
    const before = raw();
    const [first] = await before.iterator({ gte: Buffer.from('R'), lt: Buffer.from('S') }).all();
    await before.close();
    await open();
    await storage.trim(shard, parseOffset(1));
    await expectKeysInTime('HNRSV');
    await storage.close();
    const after = raw();
    if (first) await after.put(...first);
    await after.close();
    await open();
    await expectKeysInTime('HNRSV');
  });

  it('shows nothing before it is durable', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    await storage.append(shard, [record('a')]);
    let release: () => void = () => {};
    hold = new Promise((resolve) => {
      release = resolve;
    });
    const ends: number[] = [];
    storage.onEnd(shard, (end) => ends.push(end));
    const appended = storage.append(shard, [record('b')]);
    for (let i = 0; i < 20; i++) await clock.advanceAndSettle(1);
    expect(await storage.describeShard(shard)).toMatchObject({ end: 1 });
    expect(texts((await storage.read(shard, everything)).records)).toEqual(['a']);
    expect(ends).toEqual([]);
    release();
    await appended;
    expect(ends).toEqual([2]);
    expect(texts((await storage.read(shard, everything)).records)).toEqual(['a', 'b']);
  });
});

describe('the directory', () => {
  it('belongs to one process', async () => {
    await expect(LevelShardStorage.open({ directory }, { clock })).rejects.toMatchObject({
      code: 'DIRECTORY_IN_USE',
      message: expect.stringMatching(/in use by this process/),
    });
  });

  it('is left clean by trimming', async () => {
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    for (let i = 0; i < 600; i++) void storage.append(shard, [record(`${i}`, { key: `k${i % 10}`, tags: ['t'] })]);
    await storage.append(shard, [record('last')]);
    await storage.trim(shard, parseOffset(601));
    await expectKeysInTime('HNSV');
  });

  it('is left clean by compaction', async () => {
    const shard = await storage.createShard('s', { cleanup: 'compact' });
    for (let i = 0; i < 100; i++) void storage.append(shard, [record(`${i}`, { key: 'k', tags: [`t${i % 7}`] })]);
    await storage.append(shard, [record('last', { key: 'k', tags: ['u', 'v'] })]);
    expect(await keysLeft()).toBe('HKNRSTTV');
  });

  it('is rejected if it has another format', async () => {
    await storage.close();
    const level = new Level<Buffer, Buffer>(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
    await level.put(Buffer.from('V'), Buffer.from([0, 0, 0, 9]));
    await level.close();
    await expect(open()).rejects.toMatchObject({ code: 'FAILED', message: expect.stringMatching(/version 9/) });
  });

  it('rejects appends beyond the pending limit', async () => {
    await storage.close();
    storage = await LevelShardStorage.open({ directory, pendingBytesMax: 4096 }, { clock });
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    const first = storage.append(shard, [{ payload: Buffer.alloc(10_000) }]);
    expect(await codeOf(storage.append(shard, [record('b')]))).toBe('OVERLOADED');
    await first;
    expect(await codeOf(storage.append(shard, [record('b')]))).toBe('resolved');
  });
});
