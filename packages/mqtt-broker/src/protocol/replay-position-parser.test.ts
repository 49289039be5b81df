import { expect, it } from '@jest/globals';
import { parseReplayStart, resolveReplayStart } from './replay-position-parser.js';

it('accepts the offsets of an in-memory stream, which start at the time in microseconds', () => {
  const offset = 1_798_232_109_175_000;
  expect(parseReplayStart(`offset-${offset}`)).toEqual({ kind: 'offset', offset });
  expect(parseReplayStart(`range-1-${offset}-${offset + 5}`)).toMatchObject({ offset, range: { until: offset + 5 } });
  expect(parseReplayStart(`offset-${2 ** 53}`)).toBeUndefined();
});

it.each([
  ['2h', '2026-11-25T07:30:00Z'],
  ['14:00,acknowledged', '2026-11-24T14:00:00Z'],
  ['yesterday', '2026-11-24T00:00:00Z'],
  ['2026-11-24T18:00', '2026-11-24T18:00:00Z'],
  // Stored subscriptions may have these, which parseTime() refuses.
  ['4711', '1970-01-01T00:00:04.711Z'],
  ['2026-02-30T24:00Z', '2026-03-03T00:00:00Z'],
  ['2030-01-01T00:00Z', '2030-01-01T00:00:00Z'],
])('starts a replay from %s at %s', (text, expected) => {
  const start = parseReplayStart(text);
  const position = start && resolveReplayStart(start, Date.parse('2026-11-25T09:30:00Z'));
  expect(position).toEqual({ kind: 'time', timestampMs: Date.parse(expected) });
});

it('starts a replay from a future date at the next message', () => {
  expect(resolveReplayStart({ kind: 'expression', text: '2030-01-01' }, 0)).toEqual({ kind: 'latest' });
});

it.each(['', 'soon', '25:00', '2026-11-24T18:00+01:00'])('refuses a replay from %j', (text) => {
  expect(parseReplayStart(text)).toBeUndefined();
});
