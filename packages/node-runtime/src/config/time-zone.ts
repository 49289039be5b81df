// Translates the TZ variable into a time zone name that Node.js reads correctly.
//
// Node.js silently uses UTC for a POSIX rule such as `CET-1CEST,M3.5.0,M10.5.0/3` and for an unknown name, and ignores
// daylight saving time if TZ is the path of a zone file. https://pubs.opengroup.org/onlinepubs/9799919799/basedefs/V1_chap08.html

import { closeSync, openSync, readSync, realpathSync } from 'node:fs';
import { utcOffsets } from '@robustmq/stdx/time-parser';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const ZONE_FILE_BYTES_MAX = 65_536;
const NAME = '(?:[A-Za-z]{3,}|<[\\w+-]{3,}>)';
const TIME = '[+-]?\\d{1,3}(?::\\d\\d){0,2}';
/** The start or end of daylight saving time: `,M<month>.<week>.<weekday>/<time>`. */
const CHANGE = `,M(\\d\\d?)\\.([1-5])\\.([0-6])(?:/(${TIME}))?`;
const POSIX_RULE = new RegExp(`^${NAME}(${TIME})(?:${NAME}(${TIME})?${CHANGE}${CHANGE})?$`);
/** Intl also accepts abbreviations such as IST, which are ambiguous and name no zone file. */
const ABBREVIATION = /^(?!CET|EET|MET|WET|EST|MST|HST|GMT|UTC|UCT|PRC|ROC|ROK)[A-Z]{3}$/i;

/** Returns the IANA name for a value of TZ, or undefined if there is none. */
export function timeZoneOf(variable: string, nowMs: number): string | undefined {
  const text = variable.replace(/^:/, '');
  if (text === '' || text === 'UTC') return 'UTC'; // without loading the time zone data
  if (text.startsWith('/')) return zoneOfFile(text, nowMs);
  return zoneOfRule(text, nowMs) ?? zoneOfName(text);
}

function zoneOfName(name: string): string | undefined {
  try {
    const timeZone = name.replace(/^(posix|right)\//, '');
    return ABBREVIATION.test(name) ? undefined : new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
  } catch {
    return undefined;
  }
}

function zoneOfFile(path: string, nowMs: number): string | undefined {
  try {
    const [, name] = /\/zoneinfo\/(.+)$/.exec(realpathSync(path)) ?? [];
    if (name !== undefined) return zoneOfName(name);
    const file = openSync(path, 'r');
    const bytes = Buffer.alloc(ZONE_FILE_BYTES_MAX);
    try {
      // A zone file ends with its current rule (RFC 8536, section 3.3).
      return zoneOfRule(bytes.toString('latin1', 0, readSync(file, bytes)).split('\n').at(-2) ?? '', nowMs);
    } finally {
      closeSync(file);
    }
  } catch {
    return undefined;
  }
}

/** Returns a zone whose offsets follow the rule from last year to next year. */
function zoneOfRule(rule: string, nowMs: number): string | undefined {
  const [, standard, daylight, ...changes] = POSIX_RULE.exec(rule) ?? [];
  if (standard === undefined) return undefined;
  const standardMs = 0 - millisecondsOf(standard); // POSIX counts westward
  const daylightMs = daylight === undefined ? standardMs + HOUR_MS : 0 - millisecondsOf(daylight);
  const hours = standardMs / HOUR_MS;
  const isFixed = changes[0] === undefined;
  if (isFixed && Number.isInteger(hours)) return zoneOfName(`Etc/GMT${hours > 0 ? '-' : '+'}${Math.abs(hours)}`);
  const year = new Date(nowMs).getUTCFullYear();
  const expected = [year, year - 1, year + 1].flatMap((one) => {
    if (isFixed) return [0, 6].map((month) => ({ atMs: Date.UTC(one, month), offsetMs: standardMs }));
    const startMs = localTimeOf(one, changes.slice(0, 4)) - standardMs;
    const endMs = localTimeOf(one, changes.slice(4)) - daylightMs;
    return [
      { atMs: startMs - 1000, offsetMs: standardMs },
      { atMs: startMs, offsetMs: daylightMs },
      { atMs: endMs - 1000, offsetMs: daylightMs },
      { atMs: endMs, offsetMs: standardMs },
    ];
  });
  return Intl.supportedValuesOf('timeZone').find((zone) => {
    const offsetAt = utcOffsets(zone);
    return expected.every(({ atMs, offsetMs }) => offsetAt(atMs) === offsetMs);
  });
}

/** Returns the local time of `M<month>.<week>.<weekday>/<time>`, encoded as if it were UTC. Week 5 is the last. */
function localTimeOf(year: number, [month, week, weekday, time = '2']: readonly (string | undefined)[]): number {
  const firstMs = Date.UTC(year, Number(month) - 1);
  const days = ((Number(weekday) - new Date(firstMs).getUTCDay() + 7) % 7) + (Number(week) - 1) * 7;
  const dayMs = firstMs + days * DAY_MS;
  return (dayMs < Date.UTC(year, Number(month)) ? dayMs : dayMs - 7 * DAY_MS) + millisecondsOf(time);
}

function millisecondsOf(time: string): number {
  const [hours = 0, minutes = 0, seconds = 0] = time.replace(/^[+-]/, '').split(':').map(Number);
  return (time.startsWith('-') ? -1000 : 1000) * (hours * 3600 + minutes * 60 + seconds);
}
