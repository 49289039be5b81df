import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { WatchedRead } from './watched-read.js';

const { signal } = new AbortController();

function setUp() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock }).connect();
  const watched = new WatchedRead<number>(['a/', 'b/'], { meta, clock });
  let reads = 0;
  const write = (key: string) => meta.put(key, Buffer.alloc(0));
  const poll = async (afterMs: number, during = async (): Promise<unknown> => undefined) => {
    await clock.advanceAndSettle(afterMs);
    return await watched.get(() => during().then(() => ++reads), signal);
  };
  return { write, poll, [Symbol.dispose]: () => watched[Symbol.dispose]() };
}

it('reads again only after a change to one of its prefixes, or after a minute', async () => {
  using test = setUp();
  const { write, poll } = test;
  expect(await poll(0)).toBe(1);
  await write('c/1');
  expect(await poll(5000)).toBe(1);
  await write('b/1');
  expect([await poll(5000), await poll(5000), await poll(55_000)]).toEqual([2, 2, 3]);
});

it('misses no change that is made during a read', async () => {
  using test = setUp();
  const { write, poll } = test;
  expect([await poll(0, () => write('a/1')), await poll(5000), await poll(5000)]).toEqual([1, 2, 2]);
});

it('does not fall back to an old result after a failed read', async () => {
  using test = setUp();
  const { write, poll } = test;
  await poll(0);
  await write('a/1');
  await expect(poll(5000, () => Promise.reject(new Error('unavailable')))).rejects.toThrow('unavailable');
  expect(await poll(5000)).toBe(2);
});
