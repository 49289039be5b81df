import { expect, it, jest } from '@jest/globals';
import { connectionsWithin } from './descriptor-reserve.js';

it.each([
  [128, undefined, 16, 0],
  [1024, undefined, 768, 0],
  [65_536, undefined, 64_640, 0],
  [Number.POSITIVE_INFINITY, undefined, 100_000, 0],
  [1024, 768, 768, 0],
  [1024, 769, 769, 1],
])('with %d open files and the option %s, admits %d clients and warns %d times', (limit, given, expected, warnings) => {
  const warn = jest.fn();
  expect(connectionsWithin(limit, given, { warn })).toBe(expected);
  expect(warn).toHaveBeenCalledTimes(warnings);
});
