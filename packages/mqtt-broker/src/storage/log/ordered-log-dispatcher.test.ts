import { describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { type AppendedPage, parseOffset } from '@robustmq/storage-adapter';
import type { CachedPageReader } from './cached-page-reader.js';
import { DispatchedOffsets } from './dispatched-offsets.js';
import { type MessagePage, type MessageRange, PageRecords } from './message-page.js';
import { OrderedLogDispatcher } from './ordered-log-dispatcher.js';

/** Empty messages suffice. */
const recordsAt = (offsets: readonly number[]) =>
  new PageRecords(offsets.map((offset) => ({ offset })) as never, ({ offset }) => ({ offset, message: {} as never }));

describe('A log with several writers', () => {
  it('dispatches a local message once if its append response arrives while it is being read', async () => {
    const reads: ((page: MessagePage) => void)[] = [];
    const messages = { clock: systemClock, read: () => new Promise((resolve) => reads.push(resolve)) };
    const dispatched = new DispatchedOffsets([5]);
    const got: number[] = [];
    const follower = new OrderedLogDispatcher({
      reader: messages as unknown as CachedPageReader, // only what a single-shard reader calls
      dispatched,
      feedFilterOf: () => undefined,
      onRead: (_, { offset }) => got.push(offset) > 0,
    });
    follower.onGrown({ shard: 0, offset: 9 });
    for (const offset of [5, 6]) expect(follower.onStored({ shard: 0, offset })).toBe('now');
    const page = (offsets: readonly number[], next: number) => reads.shift()?.({ records: recordsAt(offsets), next });
    page([5], 6);
    await new Promise((resolve) => setImmediate(resolve));
    page([7, 8], 9);
    await new Promise((resolve) => setImmediate(resolve));
    expect({ got, ends: dispatched.ends() }).toEqual({ got: [7, 8], ends: [9] });
  });
});

describe('Pages that storage sends unasked', () => {
  const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);
  const messagesOf = (from: number, next: number) => ({
    records: recordsAt(range(from, next)),
    next,
  });
  const settle = () => new Promise((resolve) => setImmediate(resolve));

  function setUp() {
    const reads: string[] = [];
    const reader = {
      clock: systemClock,
      accept: (_: number, { from, next, filter }: AppendedPage) => messagesOf(filter ? next : from, next),
      read: async (_: number, { from, maxRecords }: MessageRange) => {
        reads.push(`${from}-${from + maxRecords}`);
        return messagesOf(from, from + maxRecords);
      },
    };
    const got: number[] = [];
    const filter = { listener: 7, version: 1 };
    const awaited = new Set<number>();
    const follower = new OrderedLogDispatcher({
      reader: reader as unknown as CachedPageReader, // only what a single-shard reader calls
      dispatched: new DispatchedOffsets([0]),
      feedFilterOf: () => filter,
      onRead: (_, { offset }) => got.push(offset) > 0 && awaited.has(offset),
    });
    const send = (from: number, next: number, payload = Buffer.alloc(1)) => {
      const records = range(from, next).map((offset) => ({ offset, payload }));
      follower.onPage(0, { from, next, records } as unknown as AppendedPage); // no other field is read
    };
    const store = (offset: number) => {
      expect(follower.onStored({ shard: 0, offset })).toBe('now');
      got.push(offset);
    };
    const skip = (from: number, next: number) =>
      follower.onPage(0, { from: parseOffset(from), next: parseOffset(next), records: [], filter: { ...filter } });
    return { follower, filter, skip, reads, got, awaited, send, store };
  }

  it('are dispatched once and in order among local messages, without a read', async () => {
    const { reads, got, send, store } = setUp();
    send(0, 2);
    send(1, 3);
    send(4, 5);
    send(6, 7);
    store(3);
    store(5);
    await settle();
    send(0, 2);
    expect({ got, reads }).toEqual({ got: range(0, 7), reads: [] });
  });

  it('may omit records, unless the broker has added a filter before their dispatch', async () => {
    const { follower, filter, skip, reads, got, send, store } = setUp();
    skip(0, 2);
    skip(3, 5);
    filter.version++;
    store(2);
    await settle();
    expect({ got, reads, id: follower.filterIdOf(0) }).toEqual({ got: [2, 3, 4], reads: ['3-5'], id: undefined });
    for (const offset of range(5, 13)) send(offset, offset + 1);
    expect(follower.filterIdOf(0)).toBe(7);
  });

  it('wait until the gap before them has been read', async () => {
    const { follower, reads, got, send } = setUp();
    send(3, 5);
    follower.onGrown({ shard: 0, offset: 6 });
    await settle();
    expect({ got, reads }).toEqual({ got: range(0, 6), reads: ['0-3', '5-6'] });
  });

  it.each([
    { bytes: 1, expected: ['0-2'] },
    { bytes: 1024 * 1024, expected: ['0-2', '2-4'] },
  ])('include a local append behind a gap, unless it is large ($bytes bytes)', async ({ bytes, expected }) => {
    const { follower, reads, got, send } = setUp();
    follower.onGrown({ shard: 0, offset: 2 });
    send(4, 6);
    for (const offset of [2, 3]) expect(follower.onStored({ shard: 0, offset })).toBe('later');
    follower.onAppended(0, parseOffset(2), [{ payload: Buffer.alloc(bytes) }, { payload: Buffer.alloc(1) }]);
    await settle();
    expect({ got, reads }).toEqual({ got: range(0, 6), reads: expected });
  });

  it('need no read if they arrive just after the outcome of a later local append', async () => {
    const { follower, reads, got, send } = setUp();
    expect(follower.onStored({ shard: 0, offset: 2 })).toBe('later');
    follower.onAppended(0, parseOffset(2), [{ payload: Buffer.alloc(1) }]);
    send(0, 2);
    await settle();
    expect({ got, reads }).toEqual({ got: [0, 1, 2], reads: [] });
  });

  it('are dropped and declined beyond the memory limit, and read later', async () => {
    const { follower, reads, got, send } = setUp();
    for (const offset of range(1, 10)) send(offset, offset + 1, Buffer.alloc(1024 * 1024));
    expect(follower.demandOf(0)).toBe('none');
    follower.onGrown({ shard: 0, offset: 10 });
    await settle();
    expect({ got, reads }).toEqual({ got: range(0, 10), reads: ['0-1', '5-10'] });
    expect(follower.demandOf(0)).toBe('immediate');
  });

  it('may be batched only while nobody awaits their messages', () => {
    const { follower, awaited, send } = setUp();
    for (const offset of range(0, 40)) send(offset, offset + 1);
    expect(follower.demandOf(0)).toBe('batched');
    awaited.add(40);
    send(40, 41);
    expect(follower.demandOf(0)).toBe('immediate');
  });
});
