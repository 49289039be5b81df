import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import {
  type AppendResult,
  MemoryShardStorage,
  parseOffset,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';
import { StorageHealth } from './storage-health.js';

/** Completes its appends when the test says so. */
class ManualStorage extends MemoryShardStorage {
  readonly completions: ((error?: StorageError) => void)[] = [];

  protected override _append(): Promise<AppendResult> {
    const result = { firstOffset: parseOffset(0), lastOffset: parseOffset(0) };
    return new Promise((resolve, reject) => {
      this.completions.push((error) => (error ? reject(error) : resolve(result)));
    });
  }
}

function fixture(type: ConstructorParameters<typeof StorageHealth>[0]) {
  const clock = new ManualClock();
  const storage = new ManualStorage({ clock });
  const health = new StorageHealth(type, storage, clock);
  /** Returns the function that completes the append. */
  const append = (shard: string) => {
    storage.append(shard as ShardId, [{ payload: Buffer.from('x') }]).catch(() => {});
    const complete = storage.completions.pop();
    return async (error?: StorageError) => {
      complete?.(error);
      await clock.advanceAndSettle(1);
    };
  };
  return { clock, health, append };
}

it('reports a shard that stalls while others accept writes, until its write completes', async () => {
  const { clock, health, append } = fixture('s3');
  const stalled = append('a');
  await clock.advanceAndSettle(4_000);
  expect(await health.check()).toEqual({ ok: true });
  await clock.advanceAndSettle(2_000);
  await append('b')();
  expect(await health.check()).toEqual({
    ok: true,
    degraded: true,
    detail: expect.stringMatching(/^writes to the storage s3 have stalled for 6 s\. Check the object store/),
  });
  await stalled();
  expect(await health.check()).toEqual({ ok: true });
});

it('does not report a shard that always has writes in flight and completes them', async () => {
  const { clock, health, append } = fixture('postgres');
  let previous = append('a');
  for (let round = 0; round < 5; round++) {
    const next = append('a');
    await clock.advanceAndSettle(3_000);
    expect(await health.check()).toEqual({ ok: true });
    await previous();
    previous = next;
  }
});

it('reports a rejected write with advice until the backend accepts writes again', async () => {
  const { clock, health, append } = fixture('postgres');
  await append('a')(new StorageError('RECORD_TOO_LARGE', 'this concerns one record'));
  expect(await health.check()).toEqual({ ok: true });
  await append('a')(new StorageError('DISK_FULL', 'postgres: could not extend file'));
  await append('b')();
  await clock.advanceAndSettle(100_000);
  expect(await health.check()).toEqual({
    ok: true,
    degraded: true,
    detail:
      'a write to the storage postgres failed 100 s ago: postgres: could not extend file. Free space on the disk of PostgreSQL',
  });
  await append('b')();
  expect(await health.check()).toEqual({ ok: true });
});

it('is not ready after LevelDB rejects a write, and does not need another write to become ready', async () => {
  const { clock, health, append } = fixture('level');
  await append('a')(new StorageError('DISK_FULL', 'no space left. Free some'));
  expect(await health.check()).toEqual({ ok: false, serves: 'reads', reason: expect.stringMatching(/Free some$/) });
  await clock.advanceAndSettle(30_000);
  expect(await health.check()).toMatchObject({ ok: true, degraded: true });
  await append('a')(new StorageError('FAILED', 'it is damaged'));
  await clock.advanceAndSettle(3_600_000);
  expect(await health.check()).toMatchObject({ ok: false });
});
