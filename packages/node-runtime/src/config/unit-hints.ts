// Converts a value with a unit (`5m`, `10MB`) to a plain number, which an error message can suggest. Settings accept
// only plain numbers. The end of a setting's name gives the unit.

import { parseByteSize } from '@robustmq/stdx/byte-size';
import { parseDuration } from '@robustmq/stdx/duration';

const msOf = (amount: string, unit: string) => parseDuration(amount + unit.replace(/^(s)ec$|^(m)in$/, '$1$2'));

function bytesOf(amount: string, unit: string): number | undefined {
  const [, letter] = /^([kmgt])(?:i?b)?$/.exec(unit) ?? [];
  if (letter !== undefined) return parseByteSize(`${amount}${letter.toUpperCase()}iB`);
  return unit === 'b' ? parseByteSize(amount) : undefined;
}

/** For each name suffix: the parser, the size of the setting's unit, and the name of that unit. */
const KINDS = [
  { end: /_ms$/, parse: msOf, one: 1, name: 'milliseconds' },
  { end: /_seconds$/, parse: msOf, one: 1000, name: 'seconds' },
  { end: /_bytes$|^bytes_/, parse: bytesOf, one: 1, name: 'bytes' },
] as const;

/**
 * Returns `300000 (milliseconds)` for `5m` and `retention_ms`, or undefined if the text is not a number with a unit.
 */
export function plainNumber(text: string, setting: string): string | undefined {
  const [, amount = '', unit = ''] = /^([\d.]+) *([a-zA-Z]+)$/.exec(text.trim()) ?? [];
  const kind = KINDS.find(({ end }) => end.test(setting));
  const size = kind?.parse(amount, unit.toLowerCase());
  return kind === undefined || size === undefined ? undefined : `${Math.round(size / kind.one)} (${kind.name})`;
}
