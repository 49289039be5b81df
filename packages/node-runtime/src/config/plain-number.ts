// Settings are plain numbers, and their names say of what. People write `5m` and `10MB`: the messages name the number.

import { parseByteSize } from '@robustmq/stdx/byte-size';
import { parseDuration } from '@robustmq/stdx/duration';

const msOf = (amount: string, unit: string) => parseDuration(amount + unit.replace(/^(s)ec$|^(m)in$/, '$1$2'));

function bytesOf(amount: string, unit: string): number | undefined {
  const [, letter] = /^([kmgt])(?:i?b)?$/.exec(unit) ?? [];
  if (letter !== undefined) return parseByteSize(`${amount}${letter.toUpperCase()}iB`);
  return unit === 'b' ? parseByteSize(amount) : undefined;
}

/** Kinds of settings by the end of their name: the parser, the size of the setting's own unit, and its name. */
const KINDS = [
  { end: /_ms$/, parse: msOf, one: 1, name: 'milliseconds' },
  { end: /_seconds$/, parse: msOf, one: 1000, name: 'seconds' },
  { end: /_bytes$|^bytes_/, parse: bytesOf, one: 1, name: 'bytes' },
] as const;

/**
 * `300000 (milliseconds)` for `5m` of a setting such as `retention_ms`; undefined for what is no number with a unit.
 */
export function plainNumber(text: string, setting: string): string | undefined {
  const [, amount = '', unit = ''] = /^([\d.]+) *([a-zA-Z]+)$/.exec(text.trim()) ?? [];
  const kind = KINDS.find(({ end }) => end.test(setting));
  const size = kind?.parse(amount, unit.toLowerCase());
  return kind === undefined || size === undefined ? undefined : `${Math.round(size / kind.one)} (${kind.name})`;
}
