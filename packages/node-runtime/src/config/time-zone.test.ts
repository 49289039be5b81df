import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { formatTime, parseTime } from '@robustmq/stdx/time-parser';
import { applyTimeZone } from './environment.js';

const NOW_MS = Date.UTC(2025, 10, 1);
const directory = mkdtempSync(join(tmpdir(), 'zones-'));
afterAll(() => rmSync(directory, { recursive: true }));
mkdirSync(join(directory, 'zoneinfo/Europe'), { recursive: true });
writeFileSync(join(directory, 'zoneinfo/Europe/Berlin'), '');
writeFileSync(join(directory, 'localtime'), 'TZif2\nCET-1CEST,M3.5.0,M10.5.0/3\n');

it.each([
  ['CET-1CEST,M3.5.0,M10.5.0/3', '+01:00', '+02:00'],
  ['EST5EDT,M3.2.0,M11.1.0', '-05:00', '-04:00'],
  ['AEST-10AEDT,M10.1.0,M4.1.0/3', '+11:00', '+10:00'],
  ['<+03>-3', '+03:00', '+03:00'],
  ['UTC+3', '-03:00', '-03:00'],
  ['IST-5:30', '+05:30', '+05:30'],
  ['EST5EDT', '-05:00', '-04:00'],
  [':Europe/Berlin', '+01:00', '+02:00'],
  ['europe/berlin', '+01:00', '+02:00'],
  [join(directory, 'zoneinfo/Europe/Berlin'), '+01:00', '+02:00'],
  [`:${join(directory, 'localtime')}`, '+01:00', '+02:00'],
  ['UTC0', 'Z', 'Z'],
  ['', 'Z', 'Z'],
])('uses TZ=%s', (TZ, ...offsets) => {
  const variables = { TZ };
  expect(applyTimeZone(NOW_MS, variables)).toEqual({});
  expect([0, 6].map((month) => formatTime(Date.UTC(2025, month), variables.TZ).slice(19))).toEqual(offsets);
});

it.each(['Europe/Berln', 'IST', 'CET-1CEST', 'AAA-1BBB,J60,J300', '/no/such/file'])(
  'refuses local times with TZ=%s',
  (TZ) => {
    const variables = { TZ };
    const context = { nowMs: NOW_MS, zoneProblem: applyTimeZone(NOW_MS, variables).zoneProblem };
    expect(variables.TZ).toBe('UTC');
    expect(parseTime('14:00', context)).toMatchObject({ why: expect.stringContaining(`TZ="${TZ}"`) });
    expect(['2h', '2025-01-15T14:00Z'].map((text) => parseTime(text, context).kind)).toEqual(['time', 'time']);
  },
);
