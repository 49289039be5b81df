/** A number of milliseconds, or a string such as `500ms`, `90s`, `10m`, `1h` or `7d`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`;

/** The shape of any duration, for a JSON Schema. parseDuration() also checks the units and their order. */
export const DURATION_SHAPE = /^(\d+(\.\d+)? ?(m|[mM][sSiI][A-Za-z]*|[sShHdDwW][A-Za-z]*) ?)+$/;

const PART = /(\d+(?:\.\d+)?) ?([a-z]+)(?: (?=\d))?/giy;
const UNITS: readonly (readonly [names: RegExp, ms: number])[] = [
  [/^(w|wks?|weeks?)$/i, 604_800_000],
  [/^(d|days?)$/i, 86_400_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^m$/, 60_000], // M may mean months
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(s|secs?|seconds?)$/i, 1000],
  [/^(ms|msecs?|milliseconds?)$/i, 1],
];

const AMOUNT = String.raw`\d+(?:\.\d+)?`;
const UNIT_NAMES = UNITS.map(([{ source, ignoreCase }]) =>
  source
    .replace(/[$^()]/g, '')
    .replace(/[a-z]/g, (letter) => (ignoreCase ? `[${letter}${letter.toUpperCase()}]` : letter)),
).join('|');

/** Matches a duration. If it is an amount with one unit symbol, such as `90s`, those are the groups. */
export const DURATION = new RegExp(`^(?:(${AMOUNT})(ms|s|m|h|d)|(?:${AMOUNT} ?(?:${UNIT_NAMES})(?: (?=\\d))?)+)$`);

/**
 * Parses a duration such as `90s`, `1.5h`, `1h30m` or `2 weeks` into milliseconds. Returns undefined for any other
 * text. The units must descend, because `1m15d` probably starts with a month.
 */
export function parseDuration(text: string): number | undefined {
  let totalMs = 0;
  let previousMs = Number.POSITIVE_INFINITY;
  let length = 0;
  for (const [part, amount, unit = ''] of text.matchAll(PART)) {
    const unitMs = UNITS.find(([names]) => names.test(unit))?.[1];
    if (unitMs === undefined || unitMs >= previousMs) return undefined;
    totalMs = totalMs + Number(amount) * unitMs;
    previousMs = unitMs;
    length = length + part.length;
  }
  return length > 0 && length === text.length ? totalMs : undefined;
}

/** Says why the text has no single meaning as a duration, and what to write. Returns undefined for any other text. */
export function durationAmbiguity(text: string): string | undefined {
  if (/^\d+,\d+ ?[a-z]+$/i.test(text))
    return 'a comma may separate decimals or thousands: write a decimal point, or no separator';
  const [whole, amount, unit = ''] =
    /(?<![\d.])(\d+(?:\.\d+)?) ?(M|mos?|mons?|mths?|[Mm]onths?|[yY](?:rs?|ears?)?)(?![a-zA-Z])/.exec(text) ?? [];
  if (whole === undefined) return undefined;
  const [name, days] = /^y/i.test(unit) ? ['year', 365] : ['month', 30];
  const inDays =
    whole === text ? `"${Number((Number(amount) * days).toFixed(3))}d" for ${name}s of ${days} days` : 'days';
  if (unit !== 'M') return `a ${name} has no fixed length: write ${inDays}`;
  return `M may mean months or minutes: write ${inDays}, or ${whole === text ? `"${amount}m"` : 'm'} for minutes`;
}

/** Converts a duration to milliseconds. Throws RangeError for an invalid string. */
export function milliseconds(duration: Duration): number {
  if (typeof duration === 'number') return duration;
  const ms = parseDuration(duration);
  if (ms !== undefined) return ms;
  const advice = durationAmbiguity(duration) ?? 'write 500ms, 90s, 10m, 1h or 7d';
  throw new RangeError(`"${duration}" is not a duration; ${advice}`);
}
