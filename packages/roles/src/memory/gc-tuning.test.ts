import { getHeapSpaceStatistics } from 'node:v8';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { promoteLiveObjects, promoteNewClients } from './gc-tuning.js';

const usedBy = (name: string) =>
  getHeapSpaceStatistics().find(({ space_name }) => space_name === name)?.space_used_size ?? 0;

it('live objects are promoted to the old generation', () => {
  const made = Array.from({ length: 20_000 }, (_, number) => ({ number }));
  promoteLiveObjects(Number.POSITIVE_INFINITY);
  expect(usedBy('new_space')).toBeLessThan(made.length * 4);
});

it('objects that clients leave are promoted after a few hundred more clients have connected', () => {
  const clock = new ManualClock();
  let clients = 0;
  const made: { client: number }[] = [];
  const stop = new AbortController();
  const come = (count: number) => {
    for (const to = clients + count; clients < to; clients++)
      for (let i = 0; i < 100; i++) made.push({ client: clients });
    clock.advance(100);
  };
  promoteLiveObjects(Number.POSITIVE_INFINITY);
  promoteNewClients(clock, () => clients, stop.signal);
  clock.advance(400);
  come(80);
  expect(usedBy('new_space')).toBeGreaterThan(made.length * 16);
  come(80);
  come(100);
  come(100); // objects that survive two collections are promoted
  expect(usedBy('new_space')).toBeLessThan(made.length * 16);
  stop.abort();
  clock.advance(100);
  expect(clock.pendingTimers).toBe(0);
});

it('polls the client count slowly once clients have stopped connecting', () => {
  const clock = new ManualClock();
  let clients = 0;
  promoteNewClients(clock, () => clients, new AbortController().signal);
  clients = 7;
  clock.advance(500);
  expect(clock.nextDueMs).toBe(600);
  clock.advance(100);
  expect(clock.nextDueMs).toBe(1100);
});
