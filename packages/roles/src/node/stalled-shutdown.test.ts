import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { watchShutdown } from './stalled-shutdown.js';

it.each([
  ['without a quorum', 60_000, 60_000, 'stalled at 4000'],
  ['during an election', 3000, 10_000, 'complete at 10000'],
  ['that hangs for another reason', 0, 60_000, 'late at 17000'],
])('A shutdown %s', async (_, unavailableMs, takesMs, expected) => {
  const clock = new ManualClock();
  const startMs = clock.now();
  const done = new AbortController();
  clock.setTimer(takesMs, () => done.abort());
  const isUnavailable = async () => clock.now() - startMs <= unavailableMs;
  const watched = watchShutdown({ clock, deadlineMs: 20_000, isUnavailable, signal: done.signal });
  const outcome = watched.then((result) => `${result} at ${clock.now() - startMs}`);
  for (let i = 0; i < 40; i++) await clock.advanceAndSettle(500);
  expect(await outcome).toBe(expected);
});

it('blames the quorum if it is lost shortly before the deadline', async () => {
  const clock = new ManualClock();
  const lostMs = clock.now() + 3000;
  const isUnavailable = async () => clock.now() >= lostMs;
  const outcome = watchShutdown({ clock, deadlineMs: 6000, isUnavailable, signal: new AbortController().signal });
  for (let i = 0; i < 12; i++) await clock.advanceAndSettle(500);
  expect(await outcome).toBe('stalled');
});
