// Deleting unneeded records from the middle of a shard.

import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { parseShardId, type ShardConfig } from '@robustmq/storage-adapter';
import type { RunningJournal } from '../src/start-journal.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const SHARD = parseShardId('s');
const KEPT = [0, 17, 18, 59];

class Fixture extends SimulatedJournal {
  journal!: RunningJournal;

  static async open(config: Partial<ShardConfig> = {}): Promise<Fixture> {
    const fixture = new Fixture({ segmentBytes: 10_000 });
    fixture.journal = await fixture.start();
    await fixture.journal.storage.createShard(SHARD, config);
    await fixture.journal.storage.describeSpace(SHARD);
    return fixture;
  }

  async append(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      await this.journal.storage.append(SHARD, texts('x'.repeat(1_000)));
      await this.clock.advanceAndSettle(1);
    }
  }

  async keepOnly(kept: readonly number[], examinedTo: number, isKilled = () => false): Promise<void> {
    const bounds = [-1, ...kept].flatMap((offset, i) => {
      const to = kept[i] ?? examinedTo;
      return offset + 1 < to ? [offset + 1, to] : [];
    });
    let isDone = false;
    const done = this.journal.storage.reclaimRecords(SHARD, { bounds, examinedTo, urgency: 'urgent' });
    void Promise.allSettled([done]).then(() => (isDone = true));
    await until(() => isDone || isKilled(), { step: () => this.clock.advanceAndSettle(20) });
    if (!isKilled()) await done;
  }

  async offsets(): Promise<number[]> {
    return (await readAll(this.journal, SHARD)).map((text) => Number.parseInt(text, 10));
  }
}

it('merges sparse segments into one file, and keeps offsets and producers across a restart', async () => {
  const fixture = await Fixture.open();
  const producer = { id: 'will', epoch: 1, sequence: 0 };
  await fixture.append(1);
  await fixture.journal.storage.append(SHARD, texts('will'), { producer });
  await fixture.append(58);
  await fixture.keepOnly(KEPT, 60);
  expect(await fixture.files('log')).toHaveLength(1);
  fixture.journal = await fixture.killAndStart();
  expect(await fixture.journal.storage.append(SHARD, texts('will'), { producer })).toMatchObject({ firstOffset: 1 });
  expect(await fixture.offsets()).toEqual(KEPT);
});

it('keeps the last record of a merged segment, at which a search by time stops', async () => {
  const fixture = await Fixture.open();
  const startMs = fixture.clock.wallTime();
  await fixture.append(35);
  await fixture.keepOnly([0], 35);
  await fixture.append(1);
  expect(await fixture.offsets()).toEqual([0, 34, 35]);
  expect(await fixture.journal.storage.offsetAtTime(SHARD, startMs + 10)).toBe(34);
});

it.each([1, 2, 3])('never deletes a needed record in random rounds, seed %d', async (seed) => {
  const prng = createPrng(`reclaim ${seed}`);
  const fixture = await Fixture.open();
  let kept: number[] = [];
  for (let end = 25; end <= 250; end += 25) {
    await fixture.append(25);
    const ratio = prng.next();
    kept = [...kept, ...Array.from({ length: 25 }, (_, i) => end - 25 + i)].filter(() => prng.next() < ratio);
    await fixture.keepOnly(kept, end);
    if (prng.next() < 0.3) fixture.journal = await fixture.killAndStart();
    const offsets = await fixture.offsets();
    expect(offsets.filter((offset) => kept.includes(offset))).toEqual(kept);
    expect(offsets.length).toBeLessThanOrEqual(2 * kept.length + 2);
  }
});

it('loses no needed record in a power cut at any disk operation', async () => {
  for (let cutAt = 1, isCut = true; isCut; cutAt++) {
    const fixture = await Fixture.open();
    await fixture.append(25);
    let operations = 0;
    fixture.disk.before = () => (++operations >= cutAt ? new Promise(() => {}) : undefined);
    await fixture.keepOnly([0, 17], 25, () => operations >= cutAt);
    isCut = operations >= cutAt;
    fixture.disk.before = undefined;
    fixture.disk.crash();
    fixture.journal = await fixture.start();
    expect(await fixture.offsets()).toEqual(isCut ? expect.arrayContaining([0, 17]) : [0, 17, 24]);
  }
}, 60_000);

it('delays the size limit until unneeded records are gone', async () => {
  const fixture = await Fixture.open({ retentionBytes: 30_000 });
  await fixture.append(45);
  await fixture.clock.advanceAndSettle(15_000); // flushes the segments
  await fixture.append(15);
  await fixture.keepOnly(KEPT, 60);
  await fixture.clock.advanceAndSettle(180_000);
  expect(await fixture.offsets()).toEqual(KEPT);
});

it('delays the size limit for the next writer too', async () => {
  const fixture = await Fixture.open({ retentionBytes: 30_000 });
  await fixture.append(25);
  fixture.journal = await fixture.killAndStart();
  await fixture.append(20);
  await fixture.clock.advanceAndSettle(15_000);
  await fixture.append(15);
  expect(await fixture.offsets()).toHaveLength(60);
});

it.each(['all records are needed', 'nothing is reclaimed in time'])('applies the size limit if %s', async (why) => {
  const fixture = await Fixture.open({ retentionBytes: 30_000 });
  await fixture.append(60);
  if (why === 'all records are needed') await fixture.keepOnly(await fixture.offsets(), 60);
  else for (let minute = 0; minute < 4; minute++) await fixture.clock.advanceAndSettle(60_000);
  await fixture.clock.advanceAndSettle(100);
  expect((await fixture.offsets()).length).toBeLessThan(30);
});

it('leaves a tiered journal alone', async () => {
  const fixture = await Fixture.open();
  await fixture.append(30);
  fixture.hasObjects = true;
  fixture.journal = await fixture.killAndStart();
  await fixture.keepOnly([0], 30);
  expect(await fixture.journal.storage.describeSpace(SHARD)).toBeUndefined();
  expect(await fixture.offsets()).toHaveLength(30);
});
