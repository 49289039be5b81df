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

const MANY = Array.from({ length: 2_001 }, (_, i) => `p/${1_000 + i}`);

it.each(['deletion', 'put'])('yields one revision although a page is ahead of the watch by a %s', async (change) => {
  const { meta, next } = await following(MANY);
  const { range, watch } = meta;
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  jest.spyOn(meta, 'watch').mockImplementation(async function* (...args) {
    await released;
    yield* watch(...args);
  });
  jest.spyOn(meta, 'range').mockImplementation(async (selector, options) => {
    const page = await range(selector, options);
    if (options?.after === undefined) {
      await meta.put('p/0', 'before the first page');
      await (change === 'put' ? meta.put('p/9', 'new') : meta.delete('p/2500'));
    } else if (page.kvs.length < 1_000) setImmediate(release);
    return page;
  });
  const { keys } = await next();
  expect(keys.sort()).toEqual((await range({ prefix: 'p/' })).kvs.map(({ key }) => key));
});

it('catches up although the history is compacted during the read, and then only watches', async () => {
  const { clock, meta, next } = await following(MANY);
  const { range } = meta;
  let pages = 0;
  jest.spyOn(meta, 'range').mockImplementation(async (...args) => {
    if (++pages > 3) throw new MetaError('INVALID', 'the keys are read again');
    const page = await range(...args);
    for (const key of [`p/0${pages}`, 'other', 'other']) await meta.put(key, 'new');
    await meta.delete(`p/100${pages}`);
    await clock.advanceAndSettle(0);
    if (pages > 1) await meta.compact(); // the watch starts after the first page
    return page;
  });
  const { keys } = await next();
  expect(keys.sort()).toEqual((await range({ prefix: 'p/' })).kvs.map(({ key }) => key));
  await meta.put('p/later', 'new');
  expect((await next()).changes).toEqual(['+p/later']);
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
