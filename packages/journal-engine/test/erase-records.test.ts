// eraseRecords() on one node.

import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { parseShardId, type ShardConfig } from '@robustmq/storage-adapter';
import type { JournalOptions } from '../src/model/options.js';
import type { RunningJournal } from '../src/start-journal.js';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const SHARD = parseShardId('s');
const standIn = Buffer.from('gone');
const kept = (offset: number) => `kept ${offset} `.repeat(100);

class Fixture extends SimulatedJournal {
  journal!: RunningJournal;

  static async open(config: Partial<ShardConfig> = {}, options: Partial<JournalOptions> = {}): Promise<Fixture> {
    const fixture = new Fixture({ segmentBytes: 10_000, ...options });
    fixture.journal = await fixture.start();
    await fixture.journal.storage.createShard(SHARD, config);
    return fixture;
  }

  /** Appends batches of two records, a millisecond apart. */
  async append(count: number, secrets: readonly number[]): Promise<void> {
    const textAt = (offset: number) => (secrets.includes(offset) ? `SECRET ${offset} `.repeat(100) : kept(offset));
    for (let offset = 0; offset < count; offset += 2) {
      await this.journal.storage.append(SHARD, texts(textAt(offset), textAt(offset + 1)));
      await this.clock.advanceAndSettle(1);
    }
  }

  async erase(bounds: number[], to: number, isKilled = () => false): Promise<void> {
    let isDone = false;
    const done = this.journal.storage.eraseRecords(SHARD, { bounds, from: 0, to, standIn });
    void Promise.allSettled([done]).then(() => (isDone = true));
    await until(() => isDone || isKilled(), { step: () => this.clock.advanceAndSettle(20) });
    if (!isKilled()) await done;
  }

  async secretsAfterWalErasure(): Promise<string[]> {
    for (let step = 0; step < 36; step++) await this.clock.advanceAndSettle(10_000);
    return [...this.disk.image()].filter(([, bytes]) => bytes.includes('SECRET')).map(([path]) => path);
  }
}

const expected = (from: number, to: number, erased: readonly number[]) =>
  Array.from({ length: to - from }, (_, i) => from + i).map((at) => `${at}:${erased.includes(at) ? 'gone' : kept(at)}`);

it('replaces the first, the last and whole segments of records, and keeps all offsets, times and producers', async () => {
  const fixture = await Fixture.open();
  const secrets = [0, ...Array.from({ length: 25 }, (_, i) => 7 + i), 39];
  await fixture.append(40, secrets);
  const producer = { id: 'will', epoch: 1, sequence: 0 };
  await fixture.journal.storage.append(SHARD, texts(kept(40)), { producer });
  const times = async () => (await fixture.journal.storage.read(SHARD)).records.map((one) => one.timestampMs);
  const before = await times();
  await fixture.erase([0, 1, 7, 32, 39, 40], 40);
  expect(await readAll(fixture.journal, SHARD)).toEqual(expected(0, 41, secrets));
  expect(await fixture.secretsAfterWalErasure()).toEqual([]);

  fixture.journal = await fixture.killAndStart();
  const { storage } = fixture.journal;
  expect(await storage.append(SHARD, texts(kept(40)), { producer })).toMatchObject({ firstOffset: 40 });
  expect(await readAll(fixture.journal, SHARD)).toEqual(expected(0, 41, secrets));
  expect(await times()).toEqual(before);
  expect(await storage.offsetAtTime(SHARD, before[20] ?? 0)).toBe(20);
});

it.each([
  { where: 'the open segment', count: 4, logStart: 2, isRewritten: false },
  { where: 'a segment that is fully trimmed', count: 4, logStart: 4, isRewritten: false },
  { where: 'a segment that was rewritten before', count: 30, logStart: 2, isRewritten: true },
])('erases the records below the log start of $where', async ({ count, logStart, isRewritten }) => {
  const fixture = await Fixture.open();
  await fixture.append(count, [1]);
  if (isRewritten) await fixture.erase([], count);
  await fixture.journal.storage.trim(SHARD, logStart);
  await fixture.erase([], count);
  expect(await fixture.secretsAfterWalErasure()).toEqual([]);
  expect(await readAll(fixture.journal, SHARD)).toEqual(expected(logStart, count, []));
});

it('rewrites a segment without a requested record only once, and nothing beyond the part', async () => {
  const fixture = await Fixture.open();
  await fixture.append(60, []);
  const { fileEnds = [] } = (await fixture.journal.storage.checkErasure([SHARD])).shards[0] ?? {};
  await fixture.erase([], fileEnds[1] ?? 0);
  const files = await fixture.files('log');
  expect(files.filter((name) => name.endsWith('-0001.log'))).toHaveLength(2);
  await fixture.erase([], fileEnds[1] ?? 0);
  expect(await fixture.files('log')).toEqual(files);
});

it('drops the replaced values of a compacted shard with more segments than a transaction holds', async () => {
  const fixture = await Fixture.open({ cleanup: 'compact' });
  const put = (key: string, text: string) =>
    fixture.journal.storage.append(SHARD, [{ key, payload: Buffer.from(text) }]);
  await put('leaving', 'SECRET');
  for (let index = 0; index < 70; index++) {
    await put(`other/${index}`, kept(index));
    fixture.journal = await fixture.killAndStart(); // closes the segment without a compaction
  }
  await put('leaving', '');
  expect((await fixture.files('log')).length).toBeGreaterThan(64);
  await fixture.erase([], 0);
  expect(await readAll(fixture.journal, SHARD)).toEqual([
    ...Array.from({ length: 70 }, (_, index) => `${index + 1}:${kept(index)}`),
    '71:',
  ]);
  expect(await fixture.secretsAfterWalErasure()).toEqual([]);
});

it('leaves each record whole or erased after a power cut at any disk operation, and a repeat finishes', async () => {
  for (let cutAt = 1, isCut = true; isCut; cutAt++) {
    const fixture = await Fixture.open();
    await fixture.append(16, [1, 15]);
    const before = await readAll(fixture.journal, SHARD);
    let operations = 0;
    fixture.disk.before = () => (++operations >= cutAt ? new Promise(() => {}) : undefined);
    await fixture.erase([1, 2, 15, 16], 16, () => operations >= cutAt);
    isCut = operations >= cutAt;
    fixture.disk.before = undefined;
    fixture.kill();
    fixture.disk.crash();
    fixture.journal = await fixture.start();
    const after = expected(0, 16, [1, 15]);
    const found = await readAll(fixture.journal, SHARD);
    expect(found.map((text, at) => (text === before[at] ? after[at] : text))).toEqual(after);
    await fixture.erase([1, 2, 15, 16], 16);
    expect(await readAll(fixture.journal, SHARD)).toEqual(after);
    expect(await fixture.secretsAfterWalErasure()).toEqual([]);
  }
}, 120_000);

it('deletes the output of an interrupted rewrite, which holds the records of a later erasure', async () => {
  const fixture = await Fixture.open();
  await fixture.append(16, [1]);
  let isKilled = false;
  fixture.disk.before = ({ path }) => {
    if (!path.endsWith('-0001.idx.tmp') || isKilled) return;
    isKilled = true;
    fixture.kill();
  };
  await fixture.erase([], 4, () => isKilled);
  fixture.journal = await fixture.start();
  await fixture.erase([1, 2], 4);
  expect(await fixture.secretsAfterWalErasure()).toEqual([]);
});

it('fails if the segment cannot be swapped', async () => {
  const fixture = await Fixture.open();
  await fixture.append(16, [1]);
  const [shard] = (await fixture.meta.range({ prefix: 'journal/shards/' })).kvs;
  fixture.disk.before = async ({ path }) => {
    // As a takeover would.
    if (shard && path.endsWith('.log.tmp')) await fixture.meta.put(shard.key, shard.value);
  };
  await expect(fixture.erase([1, 2], 4)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

it('refuses tiered storage and a lack of space, and changes nothing', async () => {
  const fixture = await Fixture.open();
  await fixture.append(16, [1]);
  expect(await fixture.journal.storage.checkErasure([SHARD])).toMatchObject({ refusals: [], delayedNodes: [] });
  const before = await readAll(fixture.journal, SHARD);

  fixture.kill();
  fixture.disk.capacityBytes = 2 ** 20;
  fixture.journal = await fixture.start({ diskReserveBytes: 2 ** 20 });
  expect(await fixture.journal.storage.checkErasure([SHARD])).toMatchObject({
    refusals: [{ kind: 'no-space', shard: SHARD, freeBytes: 0 }],
    delayedNodes: [{ reason: 'disk-full' }],
  });
  await expect(fixture.erase([1, 2], 16)).rejects.toMatchObject({ code: 'DISK_FULL' });

  fixture.disk.capacityBytes = Number.POSITIVE_INFINITY;
  fixture.hasObjects = true;
  fixture.journal = await fixture.killAndStart();
  expect((await fixture.journal.storage.checkErasure([])).refusals).toEqual([{ kind: 'tiered-storage' }]);
  await expect(fixture.erase([1, 2], 16)).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  expect(await readAll(fixture.journal, SHARD)).toEqual(before);
});
