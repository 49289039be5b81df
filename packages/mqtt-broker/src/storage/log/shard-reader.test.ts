import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import type { CachedPageReader } from './cached-page-reader.js';
import { type LogConsumer, ShardReader } from './shard-reader.js';

it('gives way only once to a reader that can take nothing', async () => {
  const readsMax = 100; // ends an endless loop, which no timer could interrupt
  let reads = 0;
  const read = async (_shard: number, { from }: { readonly from: number }) => {
    reads++;
    return { next: from + 1, records: { between: () => [{ offset: from, message: {} }] } };
  };
  const pages = { clock: systemClock, turns: 0, read } as unknown as CachedPageReader; // all that a reader uses here
  const consumer = { consumer: 'c', endOfRange: () => 1, moveTo: () => {}, isHalfFull: () => true };
  const range = { shard: 0, offset: 0, to: 1 };
  const stuck: ShardReader = new ShardReader(pages, { ...consumer, next: () => range, offer: () => 'refused' });
  let [taken, wanted] = [0, 0];
  const replay: LogConsumer = {
    ...consumer,
    next: () => (taken < wanted && reads < readsMax ? range : undefined),
    offer: () => {
      taken++;
      return 'taken';
    },
    rivals: () => {
      stuck.start(); // as PersistentSessionDelivery.readerNow() does
      return [stuck];
    },
  };
  const reader = new ShardReader(pages, replay);
  for (wanted of [1, 2]) {
    reader.start();
    await nextTurn(systemClock);
  }
  expect(taken).toBe(2);
});
