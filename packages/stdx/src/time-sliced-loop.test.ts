import { expect, it } from '@jest/globals';
import type { Clock } from './clock.js';
import { forEachTimeSliced, SharedTimeSlice, TimeSlicedLoop } from './time-sliced-loop.js';

/** Returns a clock that advances by a millisecond on each read, and the callbacks deferred to a later iteration. */
function slowClock() {
  const turns: (() => void)[] = [];
  let nowMs = 0;
  const clock = { now: () => nowMs++, setImmediate: (fire: () => void) => turns.push(fire) };
  return { clock: clock as unknown as Clock, turns }; // no other Clock method is called
}

it('visits many items in slices, and visits all again after another change', () => {
  const { clock, turns } = slowClock();
  const items = new Set(Array.from({ length: 10 }, (_, i) => i));
  const visited: number[] = [];
  const loop = new TimeSlicedLoop(clock, { items: () => items, visit: (item: number) => visited.push(item) });
  loop.begin();
  const first = visited.length;
  expect(first).toBeGreaterThan(0);
  expect(first).toBeLessThan(5);
  items.delete(9); // removed meanwhile
  loop.begin();
  loop.begin();
  expect(visited).toHaveLength(first); // not awaited
  let most = 0;
  for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) {
    const before = visited.length;
    turn();
    most = Math.max(most, visited.length - before);
  }
  expect(visited).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 0, 1, 2, 3, 4, 5, 6, 7, 8]);
  expect(most).toBeLessThan(9);
  loop.begin();
  expect(visited.length).toBe(18 + first);
});

it('visits many items once, and yields to the event loop in between', async () => {
  const { clock, turns } = slowClock();
  const visited: number[] = [];
  const done = forEachTimeSliced(
    clock,
    Array.from({ length: 10 }, (_, i) => i),
    (item) => visited.push(item),
  );
  let most = visited.length;
  for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) {
    const before = visited.length;
    turn();
    await Promise.resolve();
    most = Math.max(most, visited.length - before);
  }
  await done;
  expect(visited).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  expect(most).toBeLessThan(5);
});

it('limits loops that share slices to the time budget of one loop per iteration', async () => {
  const { clock, turns } = slowClock();
  const portions = new SharedTimeSlice(clock);
  const visited: string[] = [];
  const visit = (name: string) => portions.visit(Array(5).fill(name), (item) => visited.push(item));
  const done = Promise.all(['a', 'b', 'c'].map(visit));
  let most = visited.length;
  while (turns.length > 0) {
    const before = visited.length;
    for (const turn of turns.splice(0)) {
      turn();
      await Promise.resolve();
    }
    most = Math.max(most, visited.length - before);
  }
  await done;
  expect(visited.join('')).toBe('aaaaabbbbbccccc');
  expect(most).toBeLessThanOrEqual(2);
});
