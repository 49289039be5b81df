import { describe, expect, test } from '@jest/globals';
import { ago, bytes, duration, exactDuration, formatCompact, formatInteger, plural } from '../src/format.js';

describe('formatting numbers and times', () => {
  test.each([
    [0, '0'],
    [0.001, '<0.01'],
    [0.034, '0.03'],
    [0.5, '0.5'],
    [9.96, '10'],
    [312, '312'],
    [18_214, '18.2k'],
    [999_600, '1.0M'],
  ])('a rate of %p is formatted as %p', (value, text) => expect(formatCompact(value)).toBe(text));

  test('whole numbers have commas', () => expect(formatInteger(24_857.4)).toBe('24,857'));
  test('one is singular', () => expect([plural(1, 'client'), plural(0, 'client')]).toEqual(['1 client', '0 clients']));

  test.each([
    [32_000, '32 s'],
    [14 * 60_000, '14 min'],
    [3 * 3_600_000, '3 h'],
    [6 * 86_400_000, '6 days'],
  ])('%p ms is formatted as %p', (length, text) => expect(duration(length)).toBe(text));

  test.each([
    [0.25, '0.25 s'],
    [90, '1 min 30 s'],
    [86_400, '1 day'],
    [30 * 86_400 + 3660, '30 days 1 h'],
  ])('a limit of %p seconds is %p', (seconds, text) => expect(exactDuration(seconds)).toBe(text));

  test('a very recent time is "just now"', () =>
    expect([ago(9000, 10_000), ago(0, 10_000)]).toEqual(['just now', '10 s ago']));

  test.each([
    [1, '1 byte'],
    [1023, '1,023 bytes'],
    [1024, '1.0 KiB'],
    [64 * 2 ** 20, '64.0 MiB'],
  ])('%p bytes are %p', (count, text) => expect(bytes(count)).toBe(text));
});
