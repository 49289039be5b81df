import { EventEmitter } from 'node:events';
import { describe, expect, it } from '@jest/globals';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, type PageDemand, parseOffset } from '@robustmq/storage-adapter';
import type { TailRequest, TailResponse } from '../gen/robustmq/journal/v1/journal.js';
import { decodePage } from '../transport/read-response-codec.js';
import { ReadResponseCache } from './read-response-cache.js';
import { type TailCall, TailStream } from './tail-stream.js';

/** Subscribes to a shard with one record. take() returns what was sent, such as `1-3: 1 2` for a page. */
async function subscribe(demand: PageDemand | undefined, subscribers = 1) {
  const clock = new ManualClock();
  const storage = new MemoryShardStorage({ clock });
  const shard = await storage.createShard('shard', { cleanup: 'keep' });
  await storage.append(shard, [{ payload: Buffer.alloc(1) }]);
  const sent: string[] = [];
  const connection = { isStalled: false, callbacks: [] as (() => void)[], bytes: 0 };
  const write = ({ records, ends, failures }: TailResponse, onAccepted = () => {}) => {
    for (const { page, from, next } of records) {
      const offsets = decodePage(page).map(({ offset }) => offset);
      sent.push(`${from}-${next}: ${offsets.join(' ')}`);
      connection.bytes += page.length;
    }
    sent.push(...ends.map(({ end }) => `end ${end}`), ...failures.map(({ code }) => code));
    if (connection.isStalled) connection.callbacks.push(onAccepted);
    else onAccepted();
    return true;
  };
  const call = Object.assign(new EventEmitter(), { write });
  const pages = new ReadResponseCache({ storage, clock });
  const deps = { storage, clock, pages, subscriberCount: () => subscribers };
  const stream = new TailStream(call as unknown as TailCall, deps); // has what the stream calls
  stream.start();
  const request = (body: TailRequest['body']) => call.emit('data', { body });
  const setDemand = (wanted: PageDemand) =>
    request({ $case: 'demand', value: { subscription: 1, demand: wanted, producer: 'own', listener: 1 } });
  request({ $case: 'subscribe', value: { subscription: 1, shard, from: undefined, creditBytes: 0 } });
  if (demand) setDemand(demand);
  const append = async (producer: 'own' | 'peer', sizes = [10], needed?: number[]) => {
    const records = sizes.map((bytes) => ({ payload: Buffer.alloc(bytes) }));
    const { firstOffset, lastOffset } = await storage.append(shard, records);
    const hints = needed && [{ listener: 1, version: 1, from: 0, to: sizes.length, needed }];
    stream.onStored({ shard, producer, from: firstOffset, to: lastOffset + 1, hints });
  };
  const take = async (afterMs = 0) => {
    await clock.advanceAndSettle(0);
    await clock.advanceAndSettle(afterMs);
    return sent.splice(0);
  };
  expect(await take()).toEqual(['end 1']);
  return { storage, shard, stream, connection, setDemand, append, take };
}

describe('a subscription to log ends', () => {
  it('gets no records without a demand, as the previous release expects', async () => {
    const { append, take } = await subscribe(undefined);
    await append('peer');
    expect(await take()).toEqual(['end 2']);
  });

  it('gets each append without a timer under an immediate demand', async () => {
    const { append, take } = await subscribe('immediate');
    await append('peer', [10, 10]);
    expect(await take()).toEqual(['1-3: 1 2', 'end 3']);
    await append('peer');
    expect(await take()).toEqual(['3-4: 3', 'end 4']);
  });

  it('gets a lone append at once under a batched demand, and close ones together', async () => {
    const { append, take } = await subscribe('batched');
    await append('peer');
    expect(await take()).toEqual(['1-2: 1', 'end 2']);
    await append('peer');
    expect(await take()).toEqual([]);
    await append('peer');
    expect(await take(5)).toEqual(['2-4: 2 3', 'end 4']);
    expect(await take(5)).toEqual([]);
    await append('peer');
    expect(await take()).toEqual(['4-5: 4', 'end 5']);
  });

  it.each([
    [3, 50],
    [20, 60],
    [1000, 100],
  ])('among %i subscribers, gets progress after %i ms, but a record after 5 ms', async (subscribers, progressMs) => {
    const { append, take } = await subscribe('batched', subscribers);
    await append('peer', [10], []);
    expect(await take()).toEqual(['1-2: ', 'end 2']);
    await append('peer', [10], []);
    expect(await take(5)).toEqual(['2-3: ', 'end 3']); // not yet frequent
    for (let i = 0; i < 20; i++) await append('peer', [10], []);
    expect(await take(progressMs - 1)).toEqual([]);
    expect(await take(1)).toEqual(['3-23: ', 'end 23']);
    await append('peer', [MiB], []);
    expect(await take()).toEqual([]);
    await append('peer', [10, 10], [1]);
    expect(await take(5)).toEqual(['23-26: 25', 'end 26']);
  });

  it('gets the small records behind a large one that it does not need', async () => {
    const { storage, shard, stream, append, take } = await subscribe('immediate');
    await storage.append(shard, [{ payload: Buffer.alloc(MiB) }]);
    const hints = [{ listener: 1, version: 1, from: 0, to: 1, needed: [] }];
    stream.onStored({ shard, producer: 'peer', from: 1, to: 2, hints, bytes: MiB });
    await append('peer');
    expect(await take()).toEqual(['1-2: ', '2-3: 2', 'end 3']);
  });

  it('stops batching when the demand rises, or when its own append follows', async () => {
    const { append, take, setDemand } = await subscribe('batched');
    await append('peer');
    await take();
    await append('peer');
    await append('own');
    expect(await take()).toEqual(['2-3: 2', 'end 4']);
    await append('peer');
    setDemand('immediate');
    expect(await take()).toEqual(['4-5: 4', 'end 5']);
  });

  it('does not get its own records, but learns their end in case the outcome is lost', async () => {
    const { append, take } = await subscribe('immediate');
    await append('own');
    expect(await take()).toEqual([]);
    expect(await take(100)).toEqual(['end 2']);
  });

  it('gets only the log end of a large record', async () => {
    const { append, take } = await subscribe('immediate');
    await append('peer', [10, MiB, 10]);
    expect(await take()).toEqual(['1-2: 1', 'end 4']);
    await append('peer', [MiB]);
    expect(await take()).toEqual(['end 5']);
  });

  it('gets only log ends while its connection is stalled, and then continues at the log end', async () => {
    const { append, take, connection } = await subscribe('immediate');
    connection.isStalled = true;
    for (let i = 0; i < 30; i++) {
      await append('peer', [256 * KiB]);
      expect((await take()).at(-1)).toBe(`end ${i + 2}`);
    }
    expect(connection.bytes).toBeLessThan(3 * MiB);
    for (const accepted of connection.callbacks) accepted();
    await append('peer');
    expect(await take()).toEqual(['31-32: 31', 'end 32']);
  });

  it('does not get records that were trimmed while they waited, and ends with its shard', async () => {
    const { storage, shard, stream, append, take } = await subscribe('batched');
    await append('peer');
    await take();
    await append('peer', [10, 10]);
    await storage.trim(shard, parseOffset(3));
    expect(await take(5)).toEqual(['end 4']);
    await append('peer');
    stream.onShardDeleted(shard);
    expect(await take(5)).toEqual(['SHARD_NOT_FOUND']);
  });
});
