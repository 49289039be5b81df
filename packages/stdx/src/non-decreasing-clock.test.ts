import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { NonDecreasingClock } from './non-decreasing-clock.js';

const HOUR = 3_600_000;

it('keeps advancing when the clock is set back, and follows it forward', () => {
  const clock = new ManualClock();
  const time = new NonDecreasingClock(clock);
  const startMs = time.now();
  clock.advance('1m');
  clock.setWallTime(clock.wallTime() - HOUR);
  expect(time.now()).toBe(startMs + 60_000);
  expect(time.behindMs()).toBe(HOUR);
  clock.advance('1m');
  clock.setWallTime(clock.wallTime() + HOUR); // it was right before
  expect([time.now(), time.behindMs()]).toEqual([startMs + 120_000, 0]);
  clock.setWallTime(clock.wallTime() + HOUR);
  expect([time.now(), time.behindMs()]).toEqual([startMs + 120_000 + HOUR, 0]);
  clock.setWallTime(clock.wallTime() - 7_000);
  expect(time.behindMs()).toBe(10_000); // a whole number of steps, and never backward
});
