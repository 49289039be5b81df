// Formats numbers, times and names for display.

/** 24857 → "24,857". */
export const formatInteger = (value: number): string => Math.round(value).toLocaleString('en');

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

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${formatInteger(count)} ${count === 1 ? one : many}`;

/** Truncates a name in the middle, because device names often differ only at the end. */
export function truncateMiddle(name: string, lengthMax: number): string {
  const characters = [...name];
  const half = Math.max(2, Math.floor((lengthMax - 1) / 2));
  if (characters.length <= Math.max(lengthMax, 2 * half + 1)) return name;
  return `${characters.slice(0, half).join('')}…${characters.slice(-half).join('')}`;
}

const two = (value: number): string => String(value).padStart(2, '0');

/** Formats the time of day, such as "02:14". Adds the date if it differs from that of `nowMs`. */
export function clockTime(timeMs: number, nowMs: number = timeMs): string {
  const time = new Date(timeMs);
  const clock = `${two(time.getHours())}:${two(time.getMinutes())}`;
  if (time.toDateString() === new Date(nowMs).toDateString()) return clock;
  return `${time.toLocaleDateString('en', { day: 'numeric', month: 'short' })}, ${clock}`;
}

export function clockSeconds(timeMs: number): string {
  return `${clockTime(timeMs)}:${two(new Date(timeMs).getSeconds())}`;
}

/** Formats a duration: "32 s", "14 min", "3 h", "6 days". */
export function duration(lengthMs: number): string {
  const seconds = Math.max(0, lengthMs / 1000);
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  if (seconds < 129_600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86_400)} days`;
}

export const ago = (timeMs: number, nowMs: number): string =>
  nowMs - timeMs < 1500 ? 'now' : `${duration(nowMs - timeMs)} ago`;

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function bytes(count: number): string {
  const power = count < 1024 ? 0 : Math.min(UNITS.length - 1, Math.floor(Math.log2(count) / 10));
  const value = count / 1024 ** power;
  if (power === 0) return plural(count, 'byte');
  return `${value >= 100 ? value.toFixed(0) : value.toFixed(1)} ${UNITS[power]}`;
}
