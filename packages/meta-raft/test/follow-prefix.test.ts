import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { followPrefix, MetaError, type PrefixUpdate } from '../src/client/index.js';
import { createMemoryMeta } from '../src/testing/index.js';

async function following(keys: readonly string[]) {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  for (const key of keys) await meta.put(key, 'old');
  const stop = new AbortController();
  const updates = followPrefix(meta, 'p/', { signal: stop.signal }, { clock });
  const next = async () => {
    const { entries, events }: PrefixUpdate = (await updates.next()).value;
    const changes = events.map((event) => (event.type === 'put' ? `+${event.kv.key}` : `-${event.key}`));
    return { keys: [...entries.keys()], changes };
  };
  return { clock, meta, stop, updates, next };
}

it('yields the keys, then a change made before the watch began, and ends when aborted', async () => {
  const { meta, stop, updates, next } = await following(['p/a', 'other']);
  expect(await next()).toEqual({ keys: ['p/a'], changes: ['+p/a'] });
  await meta.put('p/b', 'new');
  expect(await next()).toEqual({ keys: ['p/a', 'p/b'], changes: ['+p/b'] });
  const waiting = updates.next();
  stop.abort();
  expect((await waiting).done).toBe(true);
});

it('reads all pages at one revision', async () => {
  const keys = Array.from({ length: 1_001 }, (_, i) => `p/${1_000 + i}`);
  const { meta, next } = await following(keys);
  const { range } = meta;
  jest.spyOn(meta, 'range').mockImplementationOnce((...args) => range(...args).finally(() => meta.delete('p/2000')));
  expect((await next()).keys).toEqual(keys);
  expect((await next()).changes).toEqual(['-p/2000']);
});

it('yields the difference after a compaction, even if the next read fails', async () => {
  const { clock, meta, next } = await following(['p/changed', 'p/deleted', 'p/same']);
  await next();
  await meta.delete('p/deleted');
  await meta.put('p/changed', 'new');
  await meta.compact();
  jest.spyOn(meta, 'range').mockRejectedValueOnce(new MetaError('UNAVAILABLE', 'no leader'));
  const resumed = next();
  for (let i = 0; i < 2; i++) await clock.advanceAndSettle(1_000);
  expect(await resumed).toEqual({ keys: ['p/changed', 'p/same'], changes: ['+p/changed', '-p/deleted'] });
  await meta.delete('p/same');
  expect(await next()).toEqual({ keys: ['p/changed'], changes: ['-p/same'] });
});

it('fails if the first read fails, or the client is closed', async () => {
  const { meta, next } = await following([]);
  expect(await next()).toEqual({ keys: [], changes: [] });
  jest.spyOn(meta, 'range').mockRejectedValueOnce(new MetaError('UNAVAILABLE', 'no leader'));
  await expect(followPrefix(meta, 'p/').next()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await meta.close();
  await expect(next()).rejects.toMatchObject({ code: 'CLOSED' });
});
