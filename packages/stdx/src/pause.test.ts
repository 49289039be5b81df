import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { waitAtMost } from './pause.js';

it('waits for work up to the timeout, and propagates a rejection within that time', async () => {
  const clock = new ManualClock();
  expect(await waitAtMost(clock, 100, Promise.resolve())).toBe('done');
  await expect(waitAtMost(clock, 100, Promise.reject(new Error('broken')))).rejects.toThrow('broken');
  expect(clock.pendingTimers).toBe(0);
  const waiting = waitAtMost(clock, 100, new Promise(() => {}));
  clock.advance(100);
  expect(await waiting).toBe('late');
});
