import { expect, it } from '@jest/globals';
import { parseByteSize } from './byte-size.js';
import { parseDuration } from './duration.js';

it('parses durations, and nothing that only resembles one', () => {
  expect(['500ms', '90s', '1.5h', '7d'].map(parseDuration)).toEqual([500, 90_000, 5_400_000, 604_800_000]);
  for (const text of ['', '10', '1M', '1 h', '1,5h', '-1s', '1h30m']) expect(parseDuration(text)).toBeUndefined();
});

it('parses sizes, and nothing that is ambiguous', () => {
  expect(['512', '2KiB', '1.5MiB', '1TiB'].map(parseByteSize)).toEqual([512, 2048, 1_572_864, 2 ** 40]);
  for (const text of ['', '1GB', '1.5', '1.000MiB', '1 GiB', '1e3']) expect(parseByteSize(text)).toBeUndefined();
});
