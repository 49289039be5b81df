// Converts Unix times for date and timestamp columns. PostgreSQL reads the last four digits of a number as month and
// day, so it would store 1701011201 in the year 170101.

/** Type OIDs. PostgreSQL reports a domain as its base type. */
const DATE = 1082;
const TIME_TYPES: ReadonlySet<number> = new Set([DATE, 1114, 1184]);
const ELEMENT_TYPES: ReadonlyMap<number, number> = new Map([
  [1182, DATE],
  [1115, 1114],
  [1185, 1184],
]);

export const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const NUMBER = /^[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?$/;
/** Seconds, milliseconds, microseconds or nanoseconds. From 2001 to 2286, the number of digits shows the unit. */
const UNIX_TIME = /^([1-9]\d{9})((?:\d{3}){0,3})(?:\.(\d*))?$/;
/** YYYYMMDD, YYYYMMDDHHMMSS, or the year and the day of the year. */
const COMPACT_DATE = /^(?:19|20)\d\d(?:\d{4}|\d{10}|\.\d{3})$/;

/**
 * Returns the JSON of a column value with Unix times in ISO 8601, or undefined if it has a number that is no
 * recognizable time. Values of other column types are unchanged.
 */
export function convertUnixTimes(json: string, columnType: number): string | undefined {
  const type = ELEMENT_TYPES.get(columnType) ?? columnType;
  if (!TIME_TYPES.has(type)) return json;
  let isValid = true;
  const converted = json.replace(STRING_OR_NUMBER, (token) => {
    const text = (token.startsWith('"') ? String(JSON.parse(token)) : token).trim();
    const isDate = COMPACT_DATE.test(text) || (type === DATE && /^\d{6}$/.test(text));
    if (!NUMBER.test(text) || isDate) return token;
    const [, seconds, subseconds, fraction = ''] = UNIX_TIME.exec(/e/i.test(text) ? String(Number(text)) : text) ?? [];
    if (seconds === undefined) isValid = false;
    const microseconds = `${subseconds}${fraction}`.padEnd(6, '0').slice(0, 6);
    return isValid ? `"${new Date(Number(seconds) * 1000).toISOString().slice(0, 20)}${microseconds}Z"` : token;
  });
  return isValid ? converted : undefined;
}
