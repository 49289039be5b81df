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
