import { expect, it } from '@jest/globals';
import {
  addEnd,
  addRun,
  decodeHistory,
  SAMPLES_MAX,
  type Sample,
  type UptimeHistory,
  uptimeSince,
} from './uptime-history.js';

const HOUR = 3_600_000;

it('stays bounded over ten years of daily restarts, and never overstates an age', () => {
  const history: UptimeHistory = { uptimeMs: 0, runs: [], ends: {} };
  for (let day = 0; day < 3650; day++) {
    addRun(history, day * 24 * HOUR);
    history.uptimeMs += 8 * HOUR;
  }
  expect(history.runs).toHaveLength(SAMPLES_MAX);
  const ratios = Array.from(
    { length: 3650 },
    (_, day) => uptimeSince(history, day * 24 * HOUR) / ((3650 - day) * 8 * HOUR),
  );
  expect(Math.max(...ratios)).toBe(1);
  expect(Math.min(...ratios)).toBeGreaterThan(0.9);
});

it('gives the lower age to a time that fits both a clock that was ahead and a later run that was not stored', () => {
  const runs: Sample[] = [
    [0, 500 * HOUR], // the clock is ahead
    [10 * HOUR, 10 * HOUR],
    [300 * HOUR, 800 * HOUR],
  ];
  expect(uptimeSince({ uptimeMs: 301 * HOUR, runs, ends: {} }, 501 * HOUR)).toBe(HOUR);
  expect(uptimeSince({ uptimeMs: 300 * HOUR, runs: runs.slice(0, 2), ends: {} }, 501 * HOUR)).toBe(299 * HOUR);
});

it('samples a growing log at least every 2% of the time', () => {
  const ends: Sample[] = [];
  for (let n = 1; n <= 5000; n++) addEnd(ends, [n, n], SAMPLES_MAX);
  expect(ends).toHaveLength(SAMPLES_MAX);
  expect(Math.max(...ends.map(([atMs], i) => atMs - (ends[i - 1]?.[0] ?? 0)))).toBeLessThan(100);
});

it.each(['', 'null', '{"uptimeMs":1,"runs":[],"ends":{}}', '{"uptimeMs":1,"runs":[[0,0]],"ends":{"a":[[0,"1"]]}}'])(
  'rejects the stored history %j',
  (text) => expect(decodeHistory(Buffer.from(text))).toBeUndefined(),
);
