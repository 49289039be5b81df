import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { type Changes, PrefixWatcher } from './prefix-watcher.js';

it('reports all entries, and then only changes', async () => {
  const meta = createMemoryMeta();
  for (const name of ['a', 'b', 'c']) await meta.put(`p/${name}`, Buffer.from(name));
  const told: (readonly (readonly [string, string | undefined])[])[] = [];
  let onTold = () => {};
  const onChange = (changes: Changes): void => {
    told.push(Array.from(changes, ([key, value]) => [key, value?.toString()] as const));
    onTold();
  };
  const next = async (change: Promise<unknown>) => {
    const wasTold = new Promise<void>((resolve) => {
      onTold = resolve;
    });
    await Promise.all([change, wasTold]);
    return told.at(-1);
  };
  const watched = await PrefixWatcher.open('p/', { meta, clock: new ManualClock(), logger: nullLogger, onChange });
  expect(told).toEqual([
    [
      ['a', 'a'],
      ['b', 'b'],
      ['c', 'c'],
    ],
  ]);
  expect(await next(meta.put('p/b', Buffer.from('new')))).toEqual([['b', 'new']]);
  expect(await next(meta.delete({ key: 'p/a' }))).toEqual([['a', undefined]]);
  watched.close();
});

it('reads many concurrently written entries although their history is short', async () => {
  const meta = createMemoryMeta();
  const names = Array.from({ length: 1001 }, (_, n) => String(n).padStart(4, '0'));
  for (const name of names) await meta.put(`p/${name}`, Buffer.from('old'));
  const range = meta.range.bind(meta);
  const revisions: unknown[] = [];
  jest.spyOn(meta, 'range').mockImplementation(async (selector, options) => {
    revisions.push(options?.revision);
    const page = await range(selector, options);
    if (revisions.length === 1) {
      await meta.put('p/0000', Buffer.from('new'));
      await meta.put('p/1000', Buffer.from('new'));
      await meta.delete({ key: 'p/0001' });
    }
    return page;
  });
  const known = new Map<string, string | undefined>();
  let onGone = () => {};
  const isGone = new Promise<void>((resolve) => {
    onGone = resolve;
  });
  const onChange = (changes: Changes): void => {
    for (const [key, value] of changes) known.set(key, value?.toString());
    if (known.get('0001') === undefined) onGone();
  };
  const watched = await PrefixWatcher.open('p/', { meta, clock: new ManualClock(), logger: nullLogger, onChange });
  // The deletion may or may not have arrived while the pages were read.
  expect([names.filter((name) => name !== '0001' && !known.has(name)), known.get('1000')]).toEqual([[], 'new']);
  await isGone;
  expect(['0000', '0001', '1000'].map((key) => known.get(key))).toEqual(['new', undefined, 'new']);
  expect(revisions).toEqual([undefined, undefined]); // an old revision may be compacted, and costs a scan of all keys
  watched.close();
});

it('reports a problem from a failed watch until it has read the entries again', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const { watch } = meta;
  meta.watch = () => {
    throw new Error('permission denied');
  };
  const watched = await PrefixWatcher.open('p/', { meta, clock, logger: nullLogger, onChange: () => {} });
  await clock.advanceAndSettle(0);
  expect(watched.problem).toMatch(/cannot bring p\/ up to date.*permission denied/);
  meta.watch = watch;
  await clock.advanceAndSettle(1_000);
  expect(watched.problem).toBeUndefined();
  watched.close();
});
