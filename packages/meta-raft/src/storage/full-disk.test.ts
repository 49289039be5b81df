// Tests the state database on a full disk, where LevelDB appends after a torn record and loses those writes.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { nodeDisk } from '@robustmq/wal';
import type { Entry, Membership } from '../core/types.js';
import { encodeCommand } from '../state/command-codec.js';
import { keyFromText } from '../state/key-range.js';
import { openMemoryDatabase } from '../testing/level-memory-database.js';
import { isShortage } from './disk-full-errors.js';
import { type LevelDatabase, openLevelDatabase } from './level-database.js';
import { MetaStateMachine } from './persistent-state-machine.js';
import { reading } from './state-row-reader.js';

const membership: Membership = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function puts(from: number, through: number, value: string | Buffer = 'x'): Entry[] {
  return Array.from({ length: through - from + 1 }, (_, i) => {
    const index = from + i;
    const operation = {
      op: 'put',
      key: keyFromText(`k${index}`),
      value: Buffer.from(value),
      lease: undefined,
      returns: 'nothing',
    } as const;
    const body = { kind: 'transact', when: [], then: [operation], otherwise: [] } as const;
    return { index, term: 1, kind: 'command', payload: encodeCommand({ timeMs: 1, identity: undefined, body }) };
  });
}

/** An in-memory LevelDB. The first write without space tears its log, and later writes are lost at the next open. */
class TearingDatabase {
  readonly #stored: LevelDatabase;
  isFull = false;
  opened = 0;

  constructor(stored: LevelDatabase) {
    this.#stored = stored;
  }

  readonly open = async (): Promise<LevelDatabase> => {
    if (this.isFull) throw noSpace('000007.log');
    this.opened++;
    let log: 'whole' | 'torn' = 'whole';
    return new Proxy(this.#stored, {
      get: (target, property) => {
        const value: unknown = Reflect.get(target, property);
        if (property === 'close') return async () => {};
        if (typeof value !== 'function') return value;
        if (property !== 'batch') return value.bind(target);
        return async (...args: unknown[]) => {
          if (log === 'torn') return;
          if (!this.isFull) return value.apply(target, args);
          log = 'torn';
          throw noSpace('000005.log');
        };
      },
    });
  };
}

function noSpace(file: string): Error {
  return Object.assign(new Error(`IO error: /data/state/${file}: No space left on device`), { code: 'LEVEL_IO_ERROR' });
}

async function setUp() {
  const stored = await openMemoryDatabase();
  const database = new TearingDatabase(stored);
  const clock = new ManualClock();
  const reopening = {
    open: database.open,
    freeBytes: async () => (database.isFull ? 0 : 1e9),
    clock,
    logger: nullLogger,
  };
  const machine = await MetaStateMachine.open(await database.open(), clock, reopening);
  await machine.apply({ entries: puts(1, 3), membership });
  await machine.flush();
  return { stored, database, clock, machine };
}

describe('the state on a full disk', () => {
  it('continues in memory, rejects flushes, and writes everything once there is space', async () => {
    const { database, clock, machine } = await setUp();
    database.isFull = true;
    expect(await machine.apply({ entries: puts(4, 5), membership })).toHaveLength(2);
    await expect(machine.flush()).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(machine.isFull).toBe(true);
    await machine.apply({ entries: puts(6, 7), membership });
    await expect(machine.snapshot()).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(machine.state.versions.liveKeys).toBe(7);
    await clock.advanceAndSettle(10_000);
    expect([machine.isFull, database.opened]).toEqual([true, 1]);

    database.isFull = false;
    await clock.advanceAndSettle(300);
    expect(await machine.flush()).toEqual({ index: 7, term: 1 });
    expect([machine.isFull, database.opened]).toEqual([false, 2]);
    const digest = machine.state.digest;
    await machine.close();
    const again = await MetaStateMachine.open(await database.open(), clock);
    expect(again.applied.index).toBe(7);
    expect(again.state.digest).toEqual(digest);
  });

  it('blocks apply() only while the buffer is full', async () => {
    const { database, clock, machine } = await setUp();
    database.isFull = true;
    const value = Buffer.alloc(1_000_000);
    for (let index = 4; index <= 19; index++) await machine.apply({ entries: puts(index, index, value), membership });
    let applied = 0;
    const waiting = machine.apply({ entries: puts(20, 21, value), membership }).then(() => {
      applied++;
    });
    await clock.advanceAndSettle(1_000);
    expect(applied).toBe(0);
    database.isFull = false;
    await clock.advanceAndSettle(300);
    await waiting;
    await machine.close();
    const again = await MetaStateMachine.open(await database.open(), clock);
    expect(again.applied.index).toBe(21);
  });

  it('stops waiting on close, because the log has the rest', async () => {
    const { database, clock, machine } = await setUp();
    database.isFull = true;
    await machine.apply({ entries: puts(4, 5), membership });
    await expect(machine.flush()).rejects.toMatchObject({ code: 'NO_SPACE' });
    machine.stopWaitingForSpace();
    await expect(machine.close()).rejects.toMatchObject({ code: 'NO_SPACE' });
    database.isFull = false;
    const again = await MetaStateMachine.open(await database.open(), clock);
    expect(again.applied.index).toBe(3);
  });

  it.each([
    ['a record', '00000001/v/'],
    ['its last batch', '00000001/h'],
  ])('detects and reports that the database lost %s', async (_, prefix) => {
    const { stored, database, clock, machine } = await setUp();
    database.isFull = true;
    await machine.apply({ entries: puts(4, 4), membership });
    await expect(machine.flush()).rejects.toMatchObject({ code: 'NO_SPACE' });
    await stored.clear({ gte: prefix, lt: `${prefix}~`, limit: 1 });
    database.isFull = false;
    await clock.advanceAndSettle(300);
    await expect(machine.flush()).rejects.toMatchObject({ code: 'FAILED' });
  });
});

const directory = mkdtempSync(join(tmpdir(), 'meta-full-'));
const isMounted =
  process.getuid?.() === 0 && spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', directory]).status === 0;
if (!isMounted)
  process.stderr.write('skipped: LevelDB on a full disk, because no small file system can be mounted here\n');

afterAll(() => {
  if (isMounted) spawnSync('umount', ['-l', directory]);
  rmSync(directory, { recursive: true, force: true });
});

(isMounted ? it : it.skip)('loses nothing with the real LevelDB on a disk that was really full', async () => {
  const open = () => openLevelDatabase(join(directory, 'state'));
  const filler = join(directory, 'filler');
  const reopening = { open, freeBytes: () => nodeDisk().freeBytes(directory), clock: systemClock, logger: nullLogger };
  const machine = await MetaStateMachine.open(await open(), systemClock, reopening);
  await machine.apply({ entries: puts(1, 50, Buffer.alloc(1000, 'a')), membership });
  await machine.flush();
  fill(filler);
  let index = 50;
  while (!machine.isFull) {
    index++;
    await machine.apply({ entries: puts(index, index, Buffer.alloc(1000, 'b')), membership });
    await new Promise(setImmediate);
  }
  await expect(machine.flush()).rejects.toMatchObject({ code: 'NO_SPACE' });
  index++;
  await machine.apply({ entries: puts(index, index), membership });
  rmSync(filler);
  await until(() => !machine.isFull);
  index++;
  await machine.apply({ entries: puts(index, index), membership });
  await machine.flush();
  const { digest } = machine.state;
  await machine.close();
  const again = await MetaStateMachine.open(await open(), systemClock);
  expect(again.applied.index).toBe(index);
  expect(again.state.digest).toEqual(digest);
  await again.close();
});

function fill(file: string): void {
  for (let size = 4 << 20; size >= 256; size >>= 1) {
    try {
      for (;;) writeFileSync(file, Buffer.alloc(size), { flag: 'a' });
    } catch (error) {
      if (!isShortage(error)) throw error;
    }
  }
}

it('is not reported as damage during the cleanup at startup', async () => {
  const full = Object.assign(new Error('IO error: 000007.log: No space left on device'), { code: 'LEVEL_IO_ERROR' });
  await expect(reading(Promise.reject(full))).rejects.toMatchObject({ code: 'NO_SPACE' });
  await expect(reading(Promise.reject(new Error('checksum mismatch')))).rejects.toMatchObject({ code: 'DAMAGED' });
});
