import { expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { ManualClock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { type ExpiringSession, ExpiryTimers } from './expiry-timers.js';

it('spreads the expiry of a fleet over event-loop iterations, and spares a client that returns meanwhile', async () => {
  const clock = new ManualClock();
  const fleet = Array.from(
    { length: 300 },
    (): ExpiringSession => ({ expiresAtMs: undefined, expiryTimer: undefined }),
  );
  const expired = new Set<ExpiringSession>();
  const timers = new ExpiryTimers<ExpiringSession>(clock, {
    sessions: () => fleet,
    onDue: (session) => expired.add(session),
  });
  for (const session of fleet) timers.set(session, 1000);
  clock.advance(1000);
  expect(expired.size).toBeLessThan(100);
  timers.cancel(at(fleet, 299));
  for (let turn = 0; turn < 10; turn++) await nextTurn(clock);
  expect([expired.size, expired.has(at(fleet, 299))]).toEqual([299, false]);
});
