/** A number of milliseconds, or a string such as `500ms`, `90s`, `10m`, `1h` or `7d`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`;

export const DURATION = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/;
const UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** Parses a duration such as `90s` or `1.5h` into milliseconds. Returns undefined for any other text. */
export function parseDuration(text: string): number | undefined {
  const [, amount, unit] = DURATION.exec(text) ?? [];
  // the pattern matches only these units
  return unit === undefined ? undefined : Number(amount) * UNITS[unit as keyof typeof UNITS];
}

/** Converts a duration to milliseconds. Throws RangeError for an invalid string. */
export function milliseconds(duration: Duration): number {
  const ms = typeof duration === 'number' ? duration : parseDuration(duration);
  if (ms === undefined) throw new RangeError(`"${duration}" is not a duration; write 500ms, 90s, 10m, 1h or 7d`);
  return ms;
}
