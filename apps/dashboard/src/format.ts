// Formats numbers, times and names for display.

import { formatInteger, plural } from '@robustmq/stdx/internal/wording';
import type { ClientSummary } from './data/api-types.js';

/** Unix milliseconds, or a time of the API. */
type Time = number | string;

export { formatInteger, plural };

/** Formats a number compactly: 18214 → "18.2k", 0.034 → "0.03". */
export function formatCompact(value: number): string {
  if (value >= 999_500) return `${(value / 1e6).toFixed(1)}M`;
  if (value >= 9_950) return `${(value / 1000).toFixed(1)}k`;
  if (value >= 100) return formatInteger(value);
  if (value >= 9.95) return value.toFixed(0);
  if (value === 0) return '0';
  if (value < 0.005) return '<0.01';
  return value < 0.095 ? value.toFixed(2) : value.toFixed(1);
}

/** Truncates a name in the middle, because device names often differ only at the end. */
export function truncateMiddle(name: string, lengthMax: number): string {
  const characters = [...name];
  const half = Math.max(2, Math.floor((lengthMax - 1) / 2));
  if (characters.length <= Math.max(lengthMax, 2 * half + 1)) return name;
  return `${characters.slice(0, half).join('')}…${characters.slice(-half).join('')}`;
}

const two = (value: number): string => String(value).padStart(2, '0');

/** Formats the time of day, such as "02:14". Adds the date if it differs from that of `now`. */
export function clockTime(when: Time, now: Time = when): string {
  const time = new Date(when);
  const clock = `${two(time.getHours())}:${two(time.getMinutes())}`;
  if (time.toDateString() === new Date(now).toDateString()) return clock;
  return `${time.toLocaleDateString('en', { day: 'numeric', month: 'short' })}, ${clock}`;
}

export const clockSeconds = (time: Time, now: Time = time): string =>
  `${clockTime(time, now)}:${two(new Date(time).getSeconds())}`;

export const preciseTime = (time: Time, now: Time = time): string =>
  `${clockSeconds(time, now)}.${String(new Date(time).getMilliseconds()).padStart(3, '0')}`;

export const calendarDate = (time: Time): string => new Date(time).toLocaleDateString('en', { dateStyle: 'medium' });

export const fullTime = (time: Time): string => `${calendarDate(time)}, ${preciseTime(time)}`;

/** Formats a duration: "32 s", "14 min", "3 h", "6 days". */
export function duration(lengthMs: number): string {
  const seconds = Math.max(0, lengthMs / 1000);
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  if (seconds < 129_600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86_400)} days`;
}

const TIME_UNITS = [
  [86_400, 'day'],
  [3600, 'h'],
  [60, 'min'],
  [1, 's'],
] as const;

/** Formats a limit or a setting in its two largest units: "10 min", "1 h 30 min", "30 days". */
export function exactDuration(totalSeconds: number): string {
  let rest = Math.round(totalSeconds);
  const parts = TIME_UNITS.flatMap(([seconds, unit]) => {
    const count = Math.floor(rest / seconds);
    rest %= seconds;
    return count === 0 ? [] : unit === 'day' ? plural(count, unit) : `${count} ${unit}`;
  });
  return parts.slice(0, 2).join(' ') || `${totalSeconds} s`;
}

export function ago(time: Time, nowMs: number): string {
  const ageMs = nowMs - new Date(time).getTime();
  return ageMs < 1500 ? 'just now' : `${duration(ageMs)} ago`;
}

/** The prefix of a count that may be an upper bound. */
export const upTo = (isExact: boolean | undefined): string => (isExact ? '' : 'up to ');

export function describeClientState({
  deliveryState: state,
  queuedMessages,
  queuedMessagesIsExact,
}: Pick<ClientSummary, 'deliveryState' | 'queuedMessages' | 'queuedMessagesIsExact'>): string {
  if (state === 'droppingMessages') return 'dropping messages';
  return queuedMessages > 0 ? `${state}, ${upTo(queuedMessagesIsExact)}${formatInteger(queuedMessages)} queued` : state;
}

/** The server words a warning for a terminal, in lower case and without a full stop. */
export const asWarning = (text: string): string => `Warning: ${text}${text.endsWith('.') ? '' : '.'}`;

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function bytes(count: number): string {
  const power = count < 1024 ? 0 : Math.min(UNITS.length - 1, Math.floor(Math.log2(count) / 10));
  const value = count / 1024 ** power;
  if (power === 0) return plural(count, 'byte');
  return `${value >= 100 ? value.toFixed(0) : value.toFixed(1)} ${UNITS[power]}`;
}
