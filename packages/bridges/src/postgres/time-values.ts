// Converts the values of date and timestamp columns, so that one instant is stored as one time.
//
//   - PostgreSQL reads the last four digits of a number as month and day, so it would store the Unix time 1701011201 in
//     the year 170101.
//   - It ignores the zone of a value if the column has none. Such a column gets every instant in UTC.

/** Type OIDs. PostgreSQL reports a domain as its base type. */
const DATE = 1082;
const WITH_ZONE = 1184;
const TIME_TYPES: ReadonlySet<number> = new Set([DATE, 1114, WITH_ZONE]);
const ELEMENT_TYPES: ReadonlyMap<number, number> = new Map([
  [1182, DATE],
  [1115, 1114],
  [1185, WITH_ZONE],
]);

export const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const NUMBER = /^[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?$/;
/** Seconds, milliseconds, microseconds or nanoseconds. From 2001 to 2286, the number of digits shows the unit. */
const UNIX_TIME = /^([1-9]\d{9})((?:\d{3}){0,3})(?:\.(\d*))?$/;
/** YYYYMMDD, YYYYMMDDHHMMSS, or the year and the day of the year. */
const COMPACT_DATE = /^(?:19|20)\d\d(?:\d{4}|\d{10}|\.\d{3})$/;
/** The date, the hours, the minutes, the seconds, and what follows the time of day. */
const DATE_AND_TIME = /^(.{6,40}?)(?:T|\s+)(\d\d?):(\d\d)(:\d\d(?:\.\d+)?)?(.*)$/is;
const BASIC_DATE_AND_TIME = /^(\d{4})(\d\d)(\d\d)[T ](\d\d)(\d\d)(\d\d)?/i;
const ISO_DATE = /^(\d{4})[-/.](\d\d?)[-/.](\d\d?)$/;
/** As in `Wed, 01 Jul 2026` and `Wed Jul 01 2026`. */
const NAMED_DATE = /^(?:[a-z]{3},? )?(?:(\d\d?) ([a-z]{3})|([a-z]{3}) (\d\d?)),? (\d{4})$/i;
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const OFFSET = /^\s*([+-])(\d\d?)(?::?([0-5]\d))?$/;
/** What can follow a time of day without moving it from UTC. */
const NO_OFFSET = /^(?:\s|[AP]M|BC|AD|Z|UTC|GMT|[+-]00(?::?00)?|\d{4}(?!\d))*$/i;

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
  if (!TIME_TYPES.has(type)) return json;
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
  if (text.startsWith('{')) return undefined; // an array in the syntax of PostgreSQL
  const extended = text.replace(BASIC_DATE_AND_TIME, '$1-$2-$3T$4:$5:$6').replace(/:(?=[Z+-]|$)/i, '');
  const [, date = '', hours, minutes, seconds = ':00', zone = ''] = DATE_AND_TIME.exec(extended) ?? [];
  if (NO_OFFSET.test(zone)) return undefined;
  const [, sign, offsetHours, offsetMinutes = 0] = OFFSET.exec(zone) ?? [];
  const [year = 0, month = 0, day = 0] = partsOf(date);
  if (sign === undefined || year < 1000) return UNKNOWN_ZONE;
  const midnight = new Date(Date.UTC(year, month - 1, day));
  const isDay = midnight.getUTCMonth() === month - 1 && midnight.getUTCDate() === day;
  const local = 60 * Number(hours) + Number(minutes);
  if (!isDay || local > 24 * 60 || Number(minutes) > 59 || Number(offsetHours) > 15) return undefined;
  const offset = Number(`${sign}1`) * (60 * Number(offsetHours) + Number(offsetMinutes));
  return `${new Date(midnight.getTime() + 60_000 * (local - offset)).toISOString().slice(0, -8)}${seconds}Z`;
}

/** Returns the year, the month and the day, or nothing if they depend on the database's DateStyle. */
function partsOf(date: string): number[] {
  const iso = ISO_DATE.exec(date);
  if (iso !== null) return iso.slice(1).map(Number);
  const [, day, name, nameFirst, daySecond, year] = NAMED_DATE.exec(date) ?? [];
  const month = MONTHS.indexOf((name ?? nameFirst ?? '').toLowerCase()) + 1;
  return month === 0 ? [] : [Number(year), month, Number(day ?? daySecond)];
}
