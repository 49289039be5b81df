import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { Level } from 'level';
import { codeOf } from '../suite/suite-context.js';
import { LevelDatabase } from './level-database.js';
import { LevelShardStorage } from './level-shard-storage.js';

const clock = new ManualClock();
const payload = randomBytes(MiB);
const SMALL = [{ key: 'k', payload: 'a' }];
let directory: string;
let storage: LevelShardStorage;

async function open(): Promise<void> {
  storage = await LevelShardStorage.open({ directory, writeBufferBytes: 2 * MiB }, { clock });
}

const report = (sizeMiB: number, freeMiB: number): void => {
  const stats = { type: 0, bsize: 4096, blocks: sizeMiB * 256, bavail: freeMiB * 256 };
  jest.spyOn(fs.promises, 'statfs').mockResolvedValue(stats as never);
  clock.advance(1000);
};

beforeEach(async () => {
  directory = fs.mkdtempSync(join(tmpdir(), 'level-'));
  await open();
  await storage.createShard('s', { cleanup: 'delete' });
  await storage.createShard('keys', { cleanup: 'compact' });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await storage.close();
  fs.rmSync(directory, { recursive: true });
});

describe('the space of deleted records', () => {
  const keysOf = (length: number) => Array.from({ length }, (_, n) => String(n));
  const fill = (shard: string, mebibytes: number) =>
    Promise.all(keysOf(mebibytes).map((key) => storage.append(shard, [{ key, payload }])));
  const sizeOf = (name: string) => fs.statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  const expectFreed = async () => {
    const usedBytes = () => fs.readdirSync(directory).reduce((sum, name) => sum + sizeOf(name), 0);
    for (let round = 0; round < 4000 && usedBytes() > 16 * MiB; round++) {
      clock.advance(30_000);
      await pause(systemClock, 20);
    }
    // A running compaction may have added a file since.
    await storage.close();
    expect(usedBytes()).toBeLessThan(24 * MiB);
    await open();
  };

  it('is freed in slices after a trim, and the other records stay', async () => {
    await fill('s', 150);
    await storage.append('keys', SMALL);
    await storage.trim('s', 149);
    await expectFreed();
    const { records } = await storage.read('s', { from: 149 });
    expect(records.map((record) => payload.equals(record.payload))).toEqual([true]);
    expect((await storage.read('keys', { from: 0 })).records).toHaveLength(1);
  });

  it.each(['s', 'keys'])('is freed after the deletion of the shard %s and a restart', async (shard) => {
    await fill(shard, 40);
    await storage.deleteShard(shard);
    await storage.close();
    await open();
    await expectFreed();
  });

  it('is freed after tombstones', async () => {
    await fill('keys', 40);
    await storage.append(
      'keys',
      keysOf(40).map((key) => ({ key, payload: '' })),
    );
    await expectFreed();
  });

  it('is freed although a read was using the files during the compaction', async () => {
    await fill('s', 40);
    type Native = Level & { compactRange(...range: Buffer[]): Promise<void> };
    const { compactRange } = Level.prototype as Native;
    jest.spyOn(Level.prototype as Native, 'compactRange').mockImplementationOnce(async function (
      this: Native,
      ...range
    ) {
      const reader = this.iterator();
      await compactRange.apply(this, range);
      await reader.close();
    });
    await storage.deleteShard('s');
    await expectFreed();
  });

  it.each([false, true])('is freed once a skipped compaction has room; restarted: %s', async (isRestarted) => {
    await storage.describeSpace('s');
    await fill('s', 60);
    // Moves the records to the last level, where no other compaction passes.
    await storage.reclaimRecords('s', { bounds: [1, 2], examinedTo: 60, urgency: 'urgent' });
    report(300, 5);
    await storage.reclaimRecords('s', { bounds: [2, 30], examinedTo: 30, urgency: 'urgent' });
    await storage.reclaimRecords('s', { bounds: [30, 59], examinedTo: 60, urgency: 'urgent' });
    if (isRestarted) await storage.close().then(open);
    report(300, isRestarted ? 30 : 300);
    if (isRestarted) expect(await codeOf(storage.append('s', SMALL))).toBe('DISK_FULL');
    await expectFreed();
    const { records } = await storage.read('s', { from: 1 });
    expect(records.map(({ offset }) => offset)).toEqual([59]);
  });

  it('is not compacted after every small trim', async () => {
    const compact = jest.spyOn(LevelDatabase.prototype, 'compact');
    for (let end = 1; end <= 40; end++) {
      await fill('s', 1);
      await storage.trim('s', end);
    }
    expect(compact.mock.calls.length).toBeLessThanOrEqual(4);
  });
});

describe('the disk reserve', () => {
  it.each([
    [200, 20],
    [100_000, 64],
  ])('of a disk of %i MiB is %i MiB, and is only for writes that free space', async (sizeMiB, reserveMiB) => {
    report(sizeMiB, reserveMiB + 1);
    await storage.append('s', SMALL);
    report(sizeMiB, reserveMiB);
    const refused = codeOf(storage.append('s', SMALL));
    const behind = codeOf(storage.append('s', SMALL, { priority: 'reclaim' }));
    await Promise.all([
      storage.commitOffsets('readers', [{ shard: 's', offset: 1 }]),
      storage.append('keys', [{ key: 'k', payload: '' }]),
      storage.append('keys', SMALL, { priority: 'reclaim' }),
      storage.trim('s', 1),
    ]);
    expect([await refused, await behind]).toEqual(['DISK_FULL', 'DISK_FULL']);
    report(sizeMiB, reserveMiB + 1);
    expect(await storage.describeSpace('s')).toMatchObject({ freeBytes: 0 });
    report(sizeMiB, reserveMiB * 1.25);
    expect(await storage.append('s', SMALL)).toMatchObject({ firstOffset: 1 });
  });

  it('of a small disk holds the 25 table files that one compaction may rewrite', async () => {
    await storage.close();
    report(300, 300);
    await open();
    for (let count = 0; count < 64; count++) await storage.append('s', [{ payload: randomBytes(MiB / 16) }]);
    report(300, 31); // merges level 0
    await storage.append('s', SMALL);
    await storage.close();
    const tables = fs.readdirSync(directory).filter((name) => name.endsWith('.ldb'));
    const sizes = tables.map((name) => fs.statSync(join(directory, name)).size);
    await open();
    expect(sizes.length).toBeGreaterThan(2);
    expect(25 * Math.max(...sizes)).toBeLessThan(30 * MiB);
  });

  it('is not exceeded by a compaction between live records', async () => {
    for (let count = 0; count < 40; count++) await storage.append('s', [{ payload }]);
    report(300, 30);
    const { compact } = LevelDatabase.prototype;
    const sizes: number[] = [];
    jest.spyOn(LevelDatabase.prototype, 'compact').mockImplementation(async function (this: LevelDatabase, range) {
      sizes.push(await this.sizeOf(range));
      await compact.call(this, range);
    });
    await storage.reclaimRecords('s', { bounds: [1, 2, 38, 39], examinedTo: 40, urgency: 'urgent' });
    expect(Math.max(...sizes)).toBeGreaterThan(MiB);
    expect(Math.max(...sizes)).toBeLessThan(15 * MiB);
  });

  it('keeps its second half from all but a few tombstones', async () => {
    report(200, 9);
    const tombstones = Array.from({ length: 2000 }, (_, key) => ({ key: String(key), payload: '' }));
    const outcomes = [
      await codeOf(storage.append('keys', tombstones)),
      await codeOf(storage.append('keys', tombstones)),
    ];
    expect(outcomes).toEqual(['resolved', 'DISK_FULL']);
  });

  it('grows while a huge record is stored, whose table a compaction must rewrite', async () => {
    await storage.append('s', [{ payload: randomBytes(20 * MiB) }]);
    report(300, 70);
    await storage.trim('keys', 0); // merges level 0
    clock.advance(1000);
    expect(await codeOf(storage.append('s', SMALL))).toBe('DISK_FULL');
  });

  it('does not apply to a disk of unknown size', async () => {
    report(0, 0);
    expect(await storage.append('s', SMALL)).toMatchObject({ firstOffset: 0 });
  });

  it('that another program has taken leaves the records readable', async () => {
    await storage.append('s', SMALL);
    report(200, 0);
    expect(await codeOf(storage.trim('s', 1))).toBe('DISK_FULL');
    expect((await storage.read('s', { from: 0 })).records).toHaveLength(1);
  });
});
