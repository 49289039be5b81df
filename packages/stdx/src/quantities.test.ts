import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { parseByteSize, sizeAmbiguity } from './byte-size.js';
import { DURATION, DURATION_SHAPE, durationAmbiguity, parseDuration } from './duration.js';
import { parseTime } from './time-parser.js';

const [MINUTE, DAY] = [60_000, 86_400_000];

it.each([
  ['500ms', 500],
  ['90s', 90_000],
  ['1.5h', 90 * MINUTE],
  ['1h30m', 90 * MINUTE],
  ['1 hour 30 Minutes', 90 * MINUTE],
  ['7D', 7 * DAY],
  ['2w', 14 * DAY],
  ['2 weeks', 14 * DAY],
  ['30 days', 30 * DAY],
])('%s is a duration, also for editors and as a time', (text, ms) => {
  expect(parseDuration(text)).toBe(ms);
  for (const pattern of [DURATION, DURATION_SHAPE]) expect(text).toMatch(pattern);
  expect(parseTime(`${text} ago`, { nowMs: 1e12 })).toEqual({ kind: 'time', timestampMs: 1e12 - ms });
});

it.each(['', '10', '1M', '1,5h', '-1s', '1h30', '1m15d', '1h1h', '1h ', 'h', '1y', '5us'])(
  '%j is no duration',
  (text) => expect(parseDuration(text)).toBeUndefined(),
);

it.each([
  ['6M', 'M may mean months or minutes: write "180d" for months of 30 days, or "6m" for minutes'],
  ['1H30M', 'M may mean months or minutes: write days, or m for minutes'],
  ['3 months', 'a month has no fixed length: write "90d" for months of 30 days'],
  ['1.5y', 'a year has no fixed length: write "547.5d" for years of 365 days'],
  ['1y2w', 'a year has no fixed length: write days'],
  ['1,500s', 'a comma may separate decimals or thousands'],
])('%s is refused with its cause', (text, cause) => {
  expect(durationAmbiguity(text)).toContain(cause);
  expect(parseTime(text, { nowMs: 1e12 })).toEqual({ kind: 'invalid', why: expect.stringContaining(cause) });
});

it('DURATION captures the amount and the unit, and matches only durations', () => {
  expect(DURATION.exec('1.5ms')?.slice(1)).toEqual(['1.5', 'ms']);
  expect(DURATION.exec('1h30m')?.slice(1)).toEqual([undefined, undefined]);
  for (const text of ['3 sheep', '1M']) expect(text).not.toMatch(DURATION);
});

it('parses sizes, and nothing that is ambiguous', () => {
  const sizes = ['512', '512B', '2KiB', '1.5MiB', '1TiB', '10Gi', '1 gib'];
  expect(sizes.map(parseByteSize)).toEqual([512, 512, 2048, 1_572_864, 2 ** 40, 10 * 2 ** 30, 2 ** 30]);
  for (const text of ['', '1.5', '1e3', '1.5B']) expect(parseByteSize(text)).toBeUndefined();
  for (const text of ['1GB', '1G', '100m', '1.000MiB', '1,5GiB', '8Mib', '8Mb'])
    expect([parseByteSize(text), sizeAmbiguity(text)]).toEqual([undefined, expect.stringContaining(' may ')]);
});

it('the advice for a size has both of its meanings', () => {
  const property = fc.property(fc.integer({ min: 1, max: 999 }), fc.integer({ min: 1, max: 4 }), (amount, power) => {
    const advised = sizeAmbiguity(`${amount} ${' KMGT'[power]}B`)?.match(/(?<=")\d\w+/g);
    expect(advised?.map(parseByteSize)).toEqual([amount * 1024 ** power, amount * 1000 ** power]);
  });
  fc.assert(property);
});
