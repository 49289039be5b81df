import { expect, it } from '@jest/globals';
import { parseReplayStart } from './replay-position-parser.js';

it('accepts the offsets of an in-memory stream, which start at the time in microseconds', () => {
  const offset = 1_798_232_109_175_000;
  expect(parseReplayStart(`offset-${offset}`)).toEqual({ kind: 'offset', offset });
  expect(parseReplayStart(`range-1-${offset}-${offset + 5}`)).toMatchObject({ offset, range: { until: offset + 5 } });
  expect(parseReplayStart(`offset-${2 ** 53}`)).toBeUndefined();
});
