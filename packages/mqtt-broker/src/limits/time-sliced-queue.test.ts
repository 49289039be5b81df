import { expect, it } from '@jest/globals';
import { type Clock, ManualClock } from '@robustmq/stdx/clock';
import { HUNG_MS, SLOW_MS } from './recent-work.js';
import { TimeSlicedQueue, WRITES_MAX } from './time-sliced-queue.js';

it('runs some tasks immediately and the rest in later iterations, in order', () => {
  const turns: (() => void)[] = [];
  let nowMs = 0;
  const clock = { now: () => nowMs++, setImmediate: (fire: () => void) => turns.push(fire) }; // a partial stub
  const queue = new TimeSlicedQueue(clock as unknown as Clock);
  const done: number[] = [];
  for (let work = 0; work < 10; work++) queue.add(() => done.push(work));
  expect(done).toEqual([0, 1, 2]);
  turns.shift()?.();
  expect(done).toEqual([0, 1, 2, 3, 4, 5]);
  queue.add(() => done.push(10)); // does not overtake the others
  while (turns.length > 0) turns.shift()?.();
  expect(done).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  queue.add(() => done.push(11));
  expect(done).toHaveLength(12);
});

it('defers tasks while many writes are unfinished, unless those hang', async () => {
  const clock = new ManualClock();
  const queue = new TimeSlicedQueue(clock);
  const writes: (() => void)[] = [];
  for (let i = 0; i < 3 * WRITES_MAX; i++) queue.add(() => writes.push(queue.beginWrite()));
  await clock.advanceAndSettle(500);
  expect(writes).toHaveLength(WRITES_MAX);
  for (const end of writes.slice(0, 10)) end();
  await clock.advanceAndSettle(500);
  expect(writes).toHaveLength(WRITES_MAX + 10);
  await clock.advanceAndSettle(1500);
  expect(writes).toHaveLength(2 * WRITES_MAX + 10);
});

it('counts old writes while slow ones complete, but not once they hang or a shutdown has begun', () => {
  const clock = new ManualClock();
  const queue = new TimeSlicedQueue(clock);
  const writes = Array.from({ length: WRITES_MAX + 10 }, () => queue.beginWrite());
  const congestedAfter = (ms: number) => {
    writes.pop()?.();
    clock.advance(ms);
    return queue.isCongested;
  };
  clock.advance(SLOW_MS);
  expect([HUNG_MS - 1, HUNG_MS - 1, HUNG_MS, 0].map(congestedAfter)).toEqual([true, true, false, true]);
  queue.beginShutdown();
  expect(congestedAfter(0)).toBe(false);
});
