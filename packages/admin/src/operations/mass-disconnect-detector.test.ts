import { expect, it } from '@jest/globals';
import { findDrop } from './mass-disconnect-detector.js';

it.each([
  ['a fleet that is gone', [5000, 5000, 3000, 1, 1, 1], 4999],
  ['a site of a large fleet', [100_000, 98_000], 2000],
  ['a fleet that is back', [5000, 1, 4000], undefined],
  ['a few clients', [9, 0], undefined],
  ['usual churn', [5000, 4900, 4950, 4800], undefined],
  ['a slow decline', Array.from({ length: 50 }, (_, step) => 5000 - 20 * step), undefined],
])('%s', (_name, clients, dropped) => {
  expect(findDrop(clients.map((count, step) => ({ atMs: step * 5000, clients: count })))?.count).toBe(dropped);
});
