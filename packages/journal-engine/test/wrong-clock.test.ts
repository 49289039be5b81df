// A clock that was wrong for a while has no lasting effect on the timestamps of any built-in storage.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { LevelShardStorage, MemoryShardStorage, type ShardStorage } from '@robustmq/storage-adapter';
import { SimulatedJournal, texts } from './simulated-journal.js';

const MINUTE = 60_000;
const YEAR = 365 * 1_440 * MINUTE;
const RETENTION_MS = 30 * MINUTE;

interface Site {
  readonly clock: ManualClock;
  open(): Promise<ShardStorage>;
}

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const SITES: Record<string, () => Site> = {
  journal: () => {
    const journal = new SimulatedJournal();
    let running: Awaited<ReturnType<typeof journal.start>> | undefined;
    const open = async () => {
      await running?.close();
      running = await journal.start();
      return running.storage;
    };
    return { clock: journal.clock, open };
  },
  LevelDB: () => {
    const [clock, directory] = [new ManualClock(), mkdtempSync(join(tmpdir(), 'wrong-clock-'))];
    let storage: ShardStorage | undefined;
    cleanups.push(
      () => rmSync(directory, { recursive: true }),
      () => storage?.close(),
    );
    const open = async () => {
      await storage?.close();
      storage = await LevelShardStorage.open({ directory }, { clock });
      return storage;
    };
    return { clock, open };
  },
  memory: () => {
    const clock = new ManualClock();
    const storage = new MemoryShardStorage({ clock });
    return { clock, open: async () => storage };
  },
};

describe.each(Object.entries(SITES))('%s', (name, createSite) => {
  async function afterWrongClock(errorMs: number, { restarts = false } = {}) {
    const { clock, open } = createSite();
    clock.setWallTime(clock.wallTime() + 2 * YEAR);
    let storage = await open();
    await storage.createShard('s', { retentionMs: RETENTION_MS });
    const pass = async (minutes: number) => {
      for (let n = 0; n < minutes; n++) await clock.advanceAndSettle(MINUTE);
    };
    const append = async (text: string) => {
      await storage.append('s', texts(text));
      await pass(2);
    };
    await append('before');
    clock.setWallTime(clock.wallTime() + errorMs);
    await append('wrong');
    clock.setWallTime(clock.wallTime() - errorMs);
    if (restarts) storage = await open();
    await pass(2);
    /** Returns the minutes until the records below the offset are deleted. */
    const minutesUntilTrimmed = async (offset: number) => {
      let minutes = 0;
      for (; minutes < 200 && (await storage.describeShard('s')).logStart < offset; minutes++) {
        await pass(1);
        if (name !== 'journal') await storage.append('s', texts('tick')); // memory trims on appends, and LevelDB queues behind them
      }
      return minutes;
    };
    return { clock, storage, append, minutesUntilTrimmed };
  }

  it.each([false, true])('dates, finds and expires the records after a correction (restart: %s)', async (restarts) => {
    const { clock, storage, append, minutesUntilTrimmed } = await afterWrongClock(8 * YEAR, { restarts });
    const times: number[] = [];
    for (const text of ['one', 'two', 'three']) {
      times.push(clock.wallTime());
      await append(text);
    }
    expect((await storage.read('s')).records.slice(2).map(({ timestampMs }) => timestampMs)).toEqual(times);
    const found = await Promise.all([0, ...times.map((ms) => ms + 1)].map((ms) => storage.offsetAtTime('s', ms)));
    expect(found).toEqual([0, 3, 4, 5]);
    const minutes = await minutesUntilTrimmed(5);
    expect(minutes).toBeGreaterThanOrEqual(28);
    expect(minutes).toBeLessThan(60);
  });

  it('expires the records of the wrong clock in an idle shard', async () => {
    const { minutesUntilTrimmed } = await afterWrongClock(8 * YEAR);
    const minutes = await minutesUntilTrimmed(2);
    expect(minutes).toBeGreaterThanOrEqual(28);
    expect(minutes).toBeLessThan(60);
  });

  it('expires nothing early because a clock was behind', async () => {
    const { clock, storage, append, minutesUntilTrimmed } = await afterWrongClock(-YEAR);
    await append('after');
    expect(await storage.offsetAtTime('s', clock.wallTime() - 20 * MINUTE)).toBe(0);
    expect(await minutesUntilTrimmed(1)).toBeGreaterThanOrEqual(22);
  });
});

describe.each(['journal', 'LevelDB'])('%s after a boot that is a year ahead', (name) => {
  it('keeps old records over a restart, and expires all by uptime', async () => {
    const { clock, open } = (SITES[name] as () => Site)();
    let storage = await open();
    await storage.createShard('s', { retentionMs: RETENTION_MS });
    await storage.append('s', texts('old'));
    const { steps, run } = clock.steps.snapshot();
    clock.suspend(YEAR);
    clock.steps.restore(steps, [], run);
    const logStartAfter = async (minutes: number) => {
      for (let n = 0; n < minutes; n++) await clock.advanceAndSettle(MINUTE);
      await storage.append('s', texts('new')); // LevelDB queues its trims behind the appends
      storage = await open();
      return (await storage.describeShard('s')).logStart;
    };
    storage = await open();
    expect([await logStartAfter(15), await logStartAfter(10)]).toEqual([0, 0]);
    let logStart = 0;
    for (let n = 0; n < 5 && logStart < 2; n++) logStart = await logStartAfter(n === 0 ? 22 : 1);
    expect(logStart).toBe(2);
  });
});

describe('the journal', () => {
  it('ends the grace when the disk has less than twice its reserve', async () => {
    const journal = new SimulatedJournal({ diskReserveBytes: 2 ** 20 });
    const { clock, disk } = journal;
    const { steps, run } = clock.steps.snapshot();
    clock.suspend(YEAR);
    clock.steps.restore(steps, [], run);
    clock.steps.onGraceEnded(() => {});
    await journal.start();
    await clock.advanceAndSettle(MINUTE);
    expect(clock.steps.grace).toBeDefined();
    disk.freeBytes = async () => 1.9 * 2 ** 20;
    await clock.advanceAndSettle(MINUTE);
    expect(clock.steps.grace).toBeUndefined();
  });

  it('expires the records of a peer that is behind by that clock, and its own as usual', async () => {
    const journal = new SimulatedJournal();
    const { clock } = journal;
    const { storage } = await journal.start();
    for (const shard of ['peer', 'own']) await storage.createShard(shard, { retentionMs: RETENTION_MS });
    await storage.append('peer', texts('of the peer'));
    const peerMs = clock.wallTime();
    clock.suspend(YEAR);
    clock.steps.peers.observe('peer', peerMs);
    await storage.append('own', texts('of this node'));
    const logStartsAfter = async (minutes: number) => {
      for (let n = 0; n < minutes; n++) await clock.advanceAndSettle(MINUTE);
      return await Promise.all(['peer', 'own'].map(async (shard) => (await storage.describeShard(shard)).logStart));
    };
    expect([await logStartsAfter(29), await logStartsAfter(3)]).toEqual([
      [0, 0],
      [1, 1],
    ]);
  });
});
