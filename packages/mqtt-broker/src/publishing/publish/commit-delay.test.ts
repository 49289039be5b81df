import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage, parseOffset } from '@robustmq/storage-adapter';
import { ShardAppender } from '../../storage/log/shard-appender.js';
import { commitDelayOf } from './commit-delay.js';

/** Appends 300 messages at random times, which the publishers send in turn. */
async function publish({ publishers = 300, meanGapMs = 3, delayMs = 4 }) {
  const [clock, prng] = [new ManualClock(), createPrng('fleet')];
  const storage = new MemoryShardStorage({ clock });
  const id = await storage.createShard('messages', { cleanup: 'keep' });
  const append = jest.spyOn(storage, 'append');
  const waitsMs: number[] = [];
  const onStored = (sentMs: number) => waitsMs.push(Math.round(clock.now() - sentMs));
  const handler = { onStored, onRepeated: () => {}, onReleased: () => {}, onFailed: () => {} };
  const log = new ShardAppender({ storage, clock, handler }, [{ id, end: parseOffset(0) }]);
  const fleet = Array.from({ length: publishers }, () => ({ lastAppendMs: 0 }));
  for (let round = 0; round < 300 / publishers; round++)
    for (const publisher of fleet) {
      await clock.advanceAndSettle(-Math.log(1 - prng.next()) * meanGapMs);
      log.enqueue(0, { payload: Buffer.alloc(1) }, clock.now(), commitDelayOf(publisher, clock.wallTime(), delayMs));
    }
  log.cancelDelay(0);
  await clock.advanceAndSettle(0);
  expect(waitsMs).toHaveLength(300);
  const delays = append.mock.calls.map(([, , options]) => options?.delayMs);
  return { longestWaitMs: Math.max(...waitsMs), appends: delays.length, delayable: delays.filter(Boolean).length };
}

it('lets the random arrivals of a fleet share appends', async () => {
  const { longestWaitMs, appends } = await publish({});
  expect(longestWaitMs).toBe(4);
  expect(appends).toBeLessThan(180);
});

it('leaves the wait to storage if the messages of this broker are too far apart', async () => {
  expect(await publish({ meanGapMs: 20 })).toEqual({ longestWaitMs: 0, appends: 300, delayable: 299 });
});

it.each([
  ['a lone publisher', { publishers: 1 }, 1],
  ['frequent publishers', { publishers: 10 }, 10],
  ['anybody if it is turned off', { delayMs: 0 }, 0],
])('after the first message, does not delay %s', async (_, load, delayable) => {
  expect(await publish(load)).toEqual({ longestWaitMs: 0, appends: 300, delayable });
});
