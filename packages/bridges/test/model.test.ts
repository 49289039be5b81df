import { expect, it } from '@jest/globals';
import { runAccountingHistory } from './accounting-history.js';
import { runBacklogHistory } from './backlog-history.js';
import { runChangeHistory } from './change-history.js';
import { runFailoverHistory } from './failover-history.js';
import { runHistory } from './history.js';
import { runRetainedHistory } from './retained-history.js';
import { runSiteHistory, SHAPES } from './site-history.js';

it.each(Array.from({ length: 8 }, (_, n) => n + 1))(
  'history %i loses nothing and keeps its order',
  async (seed) => {
    expect(await runHistory(seed)).toBe(undefined);
  },
  60_000,
);

it.each(Array.from({ length: 16 }, (_, n) => n + 1))(
  'history %i of changed filters, streams and names loses nothing',
  async (seed) => {
    expect(await runChangeHistory(seed)).toBe(undefined);
  },
  60_000,
);

it.each(Array.from({ length: 14 }, (_, n) => n + 1))(
  'backlog %i drains at the speed of its target',
  async (seed) => {
    expect(await runBacklogHistory(seed)).toBe(undefined);
  },
  60_000,
);

it.each(Array.from({ length: 9 }, (_, n) => n + 1))(
  'failover %i takes only the ordinary timeout, despite large messages',
  async (seed) => {
    expect(await runFailoverHistory(seed)).toBe(undefined);
  },
  60_000,
);

it.each(Array.from({ length: 8 }, (_, n) => n + 1))(
  'history %i of retained values on both sides keeps the last write',
  async (seed) => {
    expect(await runRetainedHistory(seed)).toBe(undefined);
  },
  60_000,
);

it.each(SHAPES.flatMap((shape) => [2, 3, 4, 5].map((seed) => [seed, shape] as const)))(
  'history %i of sites in a %s gives each reading one row, with its own time',
  async (seed, shape) => {
    expect(await runSiteHistory(seed, shape)).toBe(undefined);
  },
  60_000,
);

it.each(Array.from({ length: 24 }, (_, n) => n + 5))(
  'history %i of overlapping streams, expiry and conflicts accounts for every message',
  async (seed) => {
    expect(await runAccountingHistory(seed)).toBe(undefined);
    expect(await runAccountingHistory(seed, { hasStep: true })).toBe(undefined);
  },
  60_000,
);
