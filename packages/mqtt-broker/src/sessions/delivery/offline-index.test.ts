import { expect, it } from '@jest/globals';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { FilterOffsets } from './filter-offsets.js';
import { OfflineIndex } from './offline-index.js';

let thinned = 0;

class ManyPlaces extends FilterOffsets {
  override get size(): number {
    return 100_000;
  }

  override lower(offsets: Map<number, number>) {
    for (const shard of offsets.keys()) offsets.set(shard, 0);
    return [];
  }

  override coalesce(): void {
    thinned++;
  }
}

it('Unneeded offsets are dropped in time slices, and offsets recorded meanwhile are kept', async () => {
  let asked = 0;
  let most = 0;
  class WidePlaces extends FilterOffsets {
    *lower() {
      for (; asked < 1000; asked++) yield;
    }
  }
  const wide = new WidePlaces();
  let nowMs = 0;
  let before = 0;
  const clock: Pick<Clock, 'now' | 'setImmediate'> = {
    now: () => nowMs++,
    setImmediate: (fire) => {
      most = Math.max(most, asked - before);
      before = asked;
      if (asked < 100) places.record([wide], { shard: 0, offset: 50 + asked });
      setImmediate(fire);
    },
  };
  const places: OfflineIndex = new OfflineIndex({ clock: clock as Clock, logger: nullLogger, bytesMax: 2 ** 26 }, 1);
  places.record([wide], { shard: 0, offset: 7 });
  await places.dropUnneeded();
  expect(asked).toBe(1000);
  expect(most).toBeLessThan(10);
  expect(wide.in(0)?.first?.from).toBeGreaterThan(50);
});

it('Offsets beyond the capacity are thinned out in time slices', async () => {
  let nowMs = 0;
  let before = 0;
  let most = 0;
  const clock: Pick<Clock, 'now' | 'setImmediate'> = {
    now: () => nowMs++, // each read advances 1 ms
    setImmediate: (fire) => {
      most = Math.max(most, thinned - before);
      before = thinned;
      setImmediate(fire);
    },
  };
  const places = new OfflineIndex({ clock: clock as Clock, logger: nullLogger, bytesMax: 2 ** 26 }, 1);
  places.record(
    Array.from({ length: 50 }, () => new ManyPlaces()),
    { shard: 0, offset: 1 },
  );
  await places.dropUnneeded();
  expect(thinned).toBe(50);
  expect(most).toBeLessThan(10);
});

it('A reader created before a scan waits for that scan, and not for the next one', () => {
  const deps = { clock: systemClock, logger: nullLogger, bytesMax: 2 ** 26 };
  const places = new OfflineIndex(deps, 1);
  const reader = places.of(() => []);
  const waits = (search: number) => [
    reader.awaitsScan([0], search),
    [...reader.valuesFrom({ shard: 0, offset: 0 }, search)],
  ];
  const log = { shard: 0, offset: 0, to: 1000 };
  const all = [{ from: 0, to: 1000 }];
  const first = places.of(() => []).nextScan;
  places.addUnscanned([log]);
  expect(places.beginNext()).toBe(true);
  places.beginScan();
  expect(waits(first)).toEqual([true, all]);
  const second = places.of(() => []).nextScan;
  places.addUnscanned([log]);
  places.scanned(0, 1000);
  expect(places.beginNext()).toBe(true);
  expect(waits(first)).toEqual([false, []]);
  expect(waits(second)).toEqual([true, all]);
  places.scanned(0, 1000);
  expect(places.beginNext()).toBe(false);
  expect(waits(second)).toEqual([false, []]);
});
