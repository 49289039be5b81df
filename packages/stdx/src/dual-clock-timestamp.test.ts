import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { isOver, LONG_AGO, later, momentOf } from './dual-clock-timestamp.js';

it('a duration has elapsed as soon as either clock shows it', () => {
  const clock = new ManualClock();
  const until = later(momentOf(clock), 1_000);
  clock.advance(999);
  expect([isOver(until, clock), isOver(LONG_AGO, clock)]).toEqual([false, true]);
  clock.advance(1);
  expect(isOver(until, clock)).toBe(true);

  const afterSuspend = later(momentOf(clock), 1_000);
  clock.suspend(999);
  expect(isOver(afterSuspend, clock)).toBe(false);
  clock.suspend(1);
  expect(isOver(afterSuspend, clock)).toBe(true);
});
