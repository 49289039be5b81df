import { expect, it } from '@jest/globals';
import { TimeSeries } from '../src/peer-queries/time-series.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = 1_000 * 24 * HOUR;

it('retains 15 minutes at a fine resolution, an hour at a coarser one, and a day', () => {
  const number = new TimeSeries();
  for (let atMs = START; atMs < START + 30 * HOUR; atMs += 5000) number.add((atMs - START) / HOUR, atMs);
  const nowMs = START + 30 * HOUR - 1;
  const short = number.steps('15min', nowMs);
  expect([short.length, short[0]?.atMs]).toEqual([180, nowMs + 1 - 15 * MINUTE]);
  const long = number.steps('day', nowMs);
  expect([long.length, long[0]?.atMs]).toEqual([288, START + 6 * HOUR]);
  expect(long[0]).toMatchObject({ least: 6, count: 60, value: expect.closeTo(6 + 2.5 / 60, 2) });
  const all = number.allSteps(nowMs).map(({ atMs }) => atMs);
  expect(all).toEqual([...new Set(all)].sort((one, other) => one - other));
  expect(all).toHaveLength(23 * 12 + 45.5 * 2 + 14.5 * 12); // 23 hours, 45.5 minutes and 14.5 minutes
});

it('discards older values, even if no new value has arrived', () => {
  const number = new TimeSeries();
  number.add(7, START);
  expect(number.steps('15min', START + 14 * MINUTE)).toMatchObject([{ value: 7 }]);
  expect(number.steps('15min', START + 15 * MINUTE)).toEqual([]);
  expect(number.allSteps(START + 23 * HOUR)).toMatchObject([{ value: 7 }]);
  expect(number.allSteps(START + 24 * HOUR)).toEqual([]);
  number.add(1, START + 24 * HOUR);
  expect(number.allSteps(START + 24 * HOUR)).toMatchObject([{ value: 1, count: 1 }]);
});
