import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { pause } from './pause.js';
import { SerialQueue } from './serial-queue.js';

it('starts each task when the previous one has finished', async () => {
  const clock = new ManualClock();
  const queue = new SerialQueue();
  const ends = [30, 20, 10].map((ms) => queue.run(() => pause(clock, ms).then(() => clock.now())));
  const settled = queue.settled().then(() => clock.now());
  await clock.advanceAndSettle(100);
  expect(await Promise.all([...ends, settled])).toEqual([30, 50, 60, 60]);
});

it('reports a failure to its caller before the next task runs', async () => {
  const queue = new SerialQueue();
  const events: string[] = [];
  queue.run(() => Promise.reject(new Error('disk full'))).catch((error) => events.push(error.message));
  await queue.run(() => events.push('next'));
  expect(events).toEqual(['disk full', 'next']);
});
