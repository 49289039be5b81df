import { describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import type { CachedPageReader } from './cached-page-reader.js';
import { DispatchedOffsets } from './dispatched-offsets.js';
import type { MessagePage } from './message-page.js';
import { OrderedLogDispatcher } from './ordered-log-dispatcher.js';

describe('A log with several writers', () => {
  it('dispatches a local message once if its append response arrives while it is being read', async () => {
    const reads: ((page: MessagePage) => void)[] = [];
    const messages = { clock: systemClock, read: () => new Promise((resolve) => reads.push(resolve)) };
    const dispatched = new DispatchedOffsets([5]);
    const got: number[] = [];
    const follower = new OrderedLogDispatcher({
      reader: messages as unknown as CachedPageReader, // only what a single-shard reader calls
      dispatched,
      onRead: (_, { offset }) => got.push(offset) > 0,
    });
    follower.onGrown({ shard: 0, offset: 9 });
    for (const offset of [5, 6]) expect(follower.onStored({ shard: 0, offset })).toBe('now');
    const page = (offsets: readonly number[], next: number) =>
      // empty messages suffice
      reads.shift()?.({ messages: offsets.map((offset) => ({ offset, message: {} })), next } as unknown as MessagePage);
    page([5], 6);
    await new Promise((resolve) => setImmediate(resolve));
    page([7, 8], 9);
    await new Promise((resolve) => setImmediate(resolve));
    expect({ got, ends: dispatched.ends() }).toEqual({ got: [7, 8], ends: [9] });
  });
});
