import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { PeriodicTask } from './periodic-task.js';

it('runs one round at a time, each an interval after the previous one ends, and none after stop()', async () => {
  const clock = new ManualClock();
  const seen: string[] = [];
  const ends: (() => void)[] = [];
  const work = () => {
    seen.push(`begins at ${clock.now()}`);
    return new Promise<void>((resolve) => ends.push(resolve));
  };
  const rounds = new PeriodicTask(work, { clock, intervalMs: 10 });
  rounds.start();
  await clock.advanceAndSettle(10);
  void rounds.runOnce();
  await clock.advanceAndSettle(50); // the first has not ended
  expect(seen).toEqual(['begins at 10']);
  ends.shift()?.();
  await clock.advanceAndSettle(5);
  expect(seen).toEqual(['begins at 10', 'begins at 60']);

  const stopped = rounds.stop().then(() => seen.push('stopped'));
  await clock.advanceAndSettle(5);
  expect(seen).not.toContain('stopped');
  ends.shift()?.();
  await stopped;
  await clock.advanceAndSettle(100);
  expect(seen).toEqual(['begins at 10', 'begins at 60', 'stopped']);
});
