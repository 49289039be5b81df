// Converts the values of date and timestamp columns, so that one instant is stored as one time.
//
//   - PostgreSQL reads the last four digits of a number as month and day, so it would store the Unix time 1701011201 in
//     the year 170101.
//   - It ignores the zone of a value if the column has none. Such a column gets every instant in UTC.

import { STRING_OR_NUMBER } from '../payloads/message-fields.js';

/** Type OIDs. PostgreSQL reports a domain as its base type. */
const DATE = 1082;
const WITH_ZONE = 1184;
const TIME_TYPES: ReadonlySet<number> = new Set([DATE, 1114, WITH_ZONE]);
const ELEMENT_TYPES: ReadonlyMap<number, number> = new Map([
  [1182, DATE],
  [1115, 1114],
  [1185, WITH_ZONE],
]);

/** The most common value, which timestamptz reads by itself. */
const ISO_DATE = /^"\d{4}-/;
const NUMBER = /^[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?$/;
/** Seconds, milliseconds, microseconds or nanoseconds. From 2001 to 2286, the number of digits shows the unit. */
const UNIX_TIME = /^([1-9]\d{9})((?:\d{3}){0,3})(?:\.(\d*))?$/;
/** YYYYMMDD, YYYYMMDDHHMMSS, or the year and the day of the year. */
const COMPACT_DATE = /^(?:19|20)\d\d(?:\d{4}|\d{10}|\.\d{3})$/;
/** The hours, the minutes and the seconds. What surrounds them is the date and the zone, in any order. */
const TIME_OF_DAY = /(?<![\d+])(\d\d?):(\d\d?)(:\d\d?(?:[.,:]\d+|\.)?)?/;
/** The same without colons, which must follow the date. */
const BASIC_TIME_OF_DAY = /(?<=^\d{8}|\dT|[\d-]{8} )(\d\d)(\d\d)(\d\d(?:\.\d+)?)?(?![\d:])/i;
/** A minus sign within a date is a separator. */
const SIGNED_NUMBER = /(?:\+|(?<=\s|[AP]M|Z|UTC|GMT)-)\s*\d[\d:]*/i;
const OFFSET = /^([+-])(\d\d?)(?::?([0-5]\d)(?::00)?)?$/;
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const DATE_WORDS: ReadonlySet<string> = new Set(
  `t at on am pm sept tues weds thur thurs monday tuesday wednesday thursday friday saturday sunday
  january february march april may june july august september october november december`
    .split(/\s+/)
    .flatMap((word) => [word, word.slice(0, 3)]),
);
/** Words that leave a time in UTC, but with which an offset is not converted. Any other word may name a zone. */
const UTC_OR_ERA = /^(?:z|zulu|etc|utc?|gmt|bc|ad)$/;
/** Longer texts are no times for PostgreSQL. */
const TIME_LENGTH_MAX = 256;

interface Problem {
  /** Completes "the value for the column". */
  readonly problem: string;
}

const NO_UNIX_TIME = { problem: 'is not a Unix time from 2001 to 2286' } as const;
const UNKNOWN_ZONE = {
  problem: 'has a time zone that the column would ignore: send ISO 8601 with an offset, or use timestamptz',
} as const;

/** Returns the JSON of a column value with its instants in ISO 8601. Values of other column types are unchanged. */
export function convertTimes(json: string, columnType: number): string | Problem {
  const type = ELEMENT_TYPES.get(columnType) ?? columnType;
  if (!TIME_TYPES.has(type) || (type === WITH_ZONE && ISO_DATE.test(json))) return json;
  let problem: Problem | undefined;
  const converted = json.replace(STRING_OR_NUMBER, (token) => {
    const text = (token.startsWith('"') ? String(JSON.parse(token)) : token).trim();
    const time = NUMBER.test(text) ? fromNumber(text, type) : type === WITH_ZONE ? undefined : inUtc(text);
    if (typeof time === 'string') return `"${time}"`;
    problem ??= time;
    return token;
  });
  return problem ?? converted;
}

/** Returns undefined for a number that PostgreSQL reads as a date. */
function fromNumber(text: string, type: number): string | Problem | undefined {
  if (COMPACT_DATE.test(text) || (type === DATE && /^\d{6}$/.test(text))) return undefined;
  const [, seconds, subseconds, fraction = ''] = UNIX_TIME.exec(/e/i.test(text) ? String(Number(text)) : text) ?? [];
  if (seconds === undefined) return NO_UNIX_TIME;
  const microseconds = `${subseconds}${fraction}`.padEnd(6, '0').slice(0, 6);
  return `${new Date(Number(seconds) * 1000).toISOString().slice(0, 20)}${microseconds}Z`;
}

/** Returns undefined for a text that has no zone, is in UTC, or is left for PostgreSQL to reject. */
function inUtc(text: string): string | Problem | undefined {
  if (text.startsWith('{') || text.length > TIME_LENGTH_MAX) return undefined; // `{` begins an array of PostgreSQL
  const extended = text.replace(BASIC_TIME_OF_DAY, (_, hh, mm, ss = '00') => ` ${hh}:${mm}:${ss}`);
  const [time, hours, minutes, seconds = ':00'] = TIME_OF_DAY.exec(extended) ?? [];
  if (time === undefined) return undefined;
  const rest = extended.replace(TIME_OF_DAY, ' ').toLowerCase();
  const [zone = ''] = SIGNED_NUMBER.exec(rest) ?? [];
  const words: readonly string[] = rest.match(/[a-z]+/g) ?? [];
  const others = words.filter((word) => !DATE_WORDS.has(word));
  if (!/[1-9]/.test(zone) && others.every((word) => UTC_OR_ERA.test(word))) return undefined;
  const [, sign, offsetHours, offsetMinutes = 0] = OFFSET.exec(zone) ?? [];
  const [year = 0, month = 0, day = 0] = partsOf(rest.replace(SIGNED_NUMBER, ' '), words);
  if (sign === undefined || others.length > 0 || year < 1000 || year > 9999) return UNKNOWN_ZONE;
  const midnight = new Date(Date.UTC(year, month - 1, day));
  const isDay = midnight.getUTCMonth() === month - 1 && midnight.getUTCDate() === day;
  const half = ['am', 'pm'].findIndex((word) => words.includes(word));
  if (half >= 0 && Number(hours) > 12) return undefined;
  const local = 60 * (half < 0 ? Number(hours) : (Number(hours) % 12) + 12 * half) + Number(minutes);
  if (!isDay || local > 24 * 60 || Number(minutes) > 59 || Number(offsetHours) > 15) return undefined;
  const offset = Number(`${sign}1`) * (60 * Number(offsetHours) + Number(offsetMinutes));
  return `${new Date(midnight.getTime() + 60_000 * (local - offset)).toISOString().slice(0, -8)}${seconds}Z`;
}

/** Returns the year, the month and the day, or nothing if they depend on the database's DateStyle. */
function partsOf(date: string, words: readonly string[]): number[] {
  const numbers = (date.replace(/^(\d{4})(\d\d)(\d\d)/, '$1-$2-$3').match(/\d+/g) ?? []).map(Number);
  const month = MONTHS.findIndex((name) => words.some((word) => word.startsWith(name))) + 1;
  if (month === 0) return numbers.length === 3 ? numbers : [];
  return numbers.length === 2 ? [Math.max(...numbers), month, Math.min(...numbers)] : [];
}
