import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { VolatileStorage } from './volatile-storage.js';

const SHARD = 'mqtt/default/streams/0-sensors';
const records = (count: number) => Array(count).fill({ payload: Buffer.alloc(0) });

function cluster() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const open = async (restoredOffset = 0) => {
    clock.advance(3_600_000);
    const storage = new VolatileStorage({ meta: meta.connect(), clock, restoredOffset });
    const { end: start, restartOffset } = await storage.describeShard(await storage.createShard(SHARD));
    expect(restartOffset).toBe(start);
    return { storage, start };
  };
  return { open };
}

it('continues a stream at its end after a shutdown, and beyond the offsets of a restored cluster', async () => {
  const { open } = cluster();
  const { storage, start } = await open();
  await storage.append(SHARD, records(3));
  await storage.close();
  expect((await open()).start).toBe(start + 3);
  expect((await open(start + 1e9)).start).toBe(start + 1e9);
});

it('keeps the order of appends that wait for a reservation, and leaves a small gap after a crash', async () => {
  const { open } = cluster();
  const { storage, start } = await open();
  const results = await Promise.all([50_000, 50_001, 1].map((count) => storage.append(SHARD, records(count))));
  expect(results.map(({ lastOffset }) => lastOffset - start)).toEqual([49_999, 100_000, 100_001]);
  const gap = (await open()).start - (start + 100_002);
  expect(gap).toBeGreaterThanOrEqual(0);
  expect(gap).toBeLessThanOrEqual(100_000);
});

it('confines a replaced broker to its own offsets', async () => {
  const { open } = cluster();
  const [old, next] = [await open(), await open()];
  await old.storage.append(SHARD, records(40_000));
  await expect(old.storage.append(SHARD, records(60_001))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await old.storage.close();
  expect((await open()).start).toBe(next.start + 100_000);
});
