import { expect, it } from '@jest/globals';
import { incompleteUntilMs } from './history-coverage.js';

const [steady, witness] = [
  { node: 1, sinceMs: 5 },
  { node: 1, sinceMs: 5, departures: [{ node: 2, atMs: 70 }] },
];

it.each([
  ['a broker has left', [witness], [], 70],
  ['a broker does not respond', [steady], [{ node: 2 }], Number.POSITIVE_INFINITY],
  ['a broker has restarted', [witness, { node: 2, sinceMs: 95 }], [], 90],
  ['a broker has returned with its samples', [witness, { node: 2, sinceMs: 5 }], [], 0],
  ['nodes without a broker fail or restart', [steady, { node: 8, sinceMs: 95 }], [{ node: 9 }], 0],
])('the incomplete part of the history when %s', (_, answers, missing, untilMs) => {
  expect(incompleteUntilMs({ answers, missing, mayBeBroker: (node) => node < 8 }, 5)).toBe(untilMs);
});
