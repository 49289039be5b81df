import { expect, it } from '@jest/globals';
import { formatTime, parseTime } from './time-parser.js';

const BERLIN = 'Europe/Berlin';
const NOW = '2026-11-25T09:30:00+01:00';
const parse = (text: string, now = NOW, timeZone = BERLIN) => parseTime(text, { nowMs: Date.parse(now), timeZone });
const time = (iso: string) => ({ kind: 'time', timestampMs: Date.parse(iso) });
const invalid = (why: string) => ({ kind: 'invalid', why: expect.stringContaining(why) });

it.each([
  ['9:00', '2026-11-25T08:00:00Z'],
  ['09:30', '2026-11-25T08:30:00Z'],
  ['14:00', '2026-11-24T13:00:00Z'],
  ['14:00:30.5Z', '2026-11-24T14:00:30.500Z'],
  ['2h', '2026-11-25T06:30:00Z'],
  ['1.5h ago', '2026-11-25T07:00:00Z'],
  ['1h30m', '2026-11-25T07:00:00Z'],
  ['999999999d', '1970-01-01T00:00:00Z'],
  ['today', '2026-11-24T23:00:00Z'],
  [' Yesterday ', '2026-11-23T23:00:00Z'],
  ['yesterday 14:00', '2026-11-24T13:00:00Z'],
  ['2026-07-01', '2026-06-30T22:00:00Z'],
  ['2026-11-24 18:00', '2026-11-24T17:00:00Z'],
  ['2026-11-24T18:00:00Z', '2026-11-24T18:00:00Z'],
  ['2026-11-24T18:00:00-03:30', '2026-11-24T21:30:00Z'],
  ['1764000000000', '2025-11-24T16:00:00Z'],
])('reads %j as %s', (text, expected) => {
  expect(parse(text)).toEqual(time(expected));
});

it('reads positions in a stream', () => {
  expect([parse('earliest'), parse('offset-4711')]).toEqual([{ kind: 'earliest' }, { kind: 'offset', offset: 4711 }]);
});

it.each([
  ...['', 'soon', '24:00', '14:60', '2pm', '-2h', '2y', '1h30', '11/12/2026', 'today14:00', `offset-${2 ** 53}`].map(
    (text) => [text, 'is not a time'],
  ),
  ['1h'.repeat(40), 'is not a time'],
  ['09:00-12:00', 'is not a time'], // a range, not a UTC offset
  ['yesterday 13:00-14:00', 'is not a time'],
  ['14:00+02:00', 'is not a time'],
  ['3M', 'is not a time'], // months or minutes
  ['14', 'is ambiguous'],
  ['1764000000', '1764000000000 for epoch seconds'],
  ['2026-02-30', 'not a date in the calendar'],
  ['2026-13-01', 'not a date in the calendar'],
  ['today 14:00', `is in the future: it is now ${NOW}`],
  ['2027-01-01T00:00Z', 'is in the future'],
  ['9'.repeat(30), 'is in the future'],
  ['2026-03-29 02:30', 'does not exist'],
  ['2026-10-25 02:30', 'write 2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00'],
])('refuses %j: %s', (text, why) => {
  expect(parse(text)).toEqual(invalid(why));
});

it('follows daylight-saving changes', () => {
  expect(parse('14:00', '2026-03-29T09:00:00+02:00')).toEqual(time('2026-03-28T14:00:00+01:00'));
  expect(parse('yesterday', '2026-10-26T09:00:00+01:00')).toEqual(time('2026-10-25T00:00:00+02:00'));
  expect(parse('1d', '2026-10-25T09:00:00+01:00')).toEqual(time('2026-10-24T10:00:00+02:00'));
  expect(parse('02:30', '2026-10-25T09:00:00+01:00')).toEqual(invalid('occurred twice'));
  // During the repeated hour, only the first 02:30 has passed.
  expect(parse('02:30', '2026-10-25T02:10:00+01:00')).toEqual(time('2026-10-25T02:30:00+02:00'));
  expect(parse('today', '2026-09-06T12:00:00-03:00', 'America/Santiago')).toEqual(time('2026-09-06T01:00:00-03:00'));
});

it.each(['UTC', BERLIN, 'Asia/Kathmandu', 'America/St_Johns', 'Pacific/Kiritimati', undefined])(
  'reads a time that was formatted in %s',
  (timeZone) => {
    const expected = time('2026-11-24T18:00:00.250Z');
    expect(parse(formatTime(expected.timestampMs, timeZone))).toEqual(expected);
  },
);
