import { expect, it } from '@jest/globals';
import { runAccountingHistory } from './accounting-history.js';

it.each(Array.from({ length: 4 }, (_, n) => n + 1))(
  'history %i accounts for every accepted message',
  async (seed) => {
    expect(await runAccountingHistory(seed)).toBe(undefined);
    expect(await runAccountingHistory(seed, { hasStep: true })).toBe(undefined);
  },
  60_000,
);
