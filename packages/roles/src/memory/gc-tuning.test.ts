import { getHeapSpaceStatistics } from 'node:v8';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { promoteLiveObjects, promoteNewClients } from './gc-tuning.js';

const usedBy = (name: string) =>
  getHeapSpaceStatistics().find(({ space_name }) => space_name === name)?.space_used_size ?? 0;

it('what lives is old afterwards', () => {
  const made = Array.from({ length: 20_000 }, (_, number) => ({ number }));
  promoteLiveObjects();
  expect(usedBy('new_space')).toBeLessThan(made.length * 4);
});

it('what clients leave is old when some hundred more have come', () => {
  const clock = new ManualClock();
  let clients = 0;
  const made: { client: number }[] = [];
  const stop = new AbortController();
  const come = (count: number) => {
    for (const to = clients + count; clients < to; clients++)
      for (let i = 0; i < 100; i++) made.push({ client: clients });
    clock.advance(100);
  };
  promoteLiveObjects();
  promoteNewClients(clock, () => clients, stop.signal);
  come(80);
  expect(usedBy('new_space')).toBeGreaterThan(made.length * 16);
  come(80);
  come(100);
  come(100); // what has lived through two collections is old
  expect(usedBy('new_space')).toBeLessThan(made.length * 16);
  stop.abort();
  clock.advance(100);
  expect(clock.pendingTimers).toBe(0);
});
