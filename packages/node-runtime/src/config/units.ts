// Durations and sizes. The schema declares each as a number whose name ends with its unit, such as `retention_ms`, and
// the code reads that. Users write the name without the unit and the value with one: `retention = "30d"`.

import { GiB, KiB, MiB, parseByteSize, sizeAmbiguity } from '@robustmq/stdx/byte-size';
import { DURATION_SHAPE, durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';
import { DAY_MS, HOUR_MS } from './setting-declaration.js';

export interface Unit {
  readonly quantity: 'duration' | 'size';
  /** The end of the declared name. */
  readonly suffix: string;
  /** The end of the name that users write. */
  readonly publicSuffix: string;
  /** The size of the unit in milliseconds or bytes. */
  readonly scale: number;
}

const UNITS: readonly Unit[] = [
  { quantity: 'duration', suffix: '_ms', publicSuffix: '', scale: 1 },
  { quantity: 'duration', suffix: '_seconds', publicSuffix: '', scale: 1000 },
  { quantity: 'size', suffix: '_per_day_bytes', publicSuffix: '_per_day', scale: 1 },
  { quantity: 'size', suffix: '_bytes', publicSuffix: '_size', scale: 1 },
];

/**
 * For each kind of quantity: its syntax, its units in descending order, how to write zero, its parser, and a function
 * that returns advice for an ambiguous value.
 */
export const QUANTITIES = {
  duration: {
    pattern: DURATION_SHAPE,
    symbols: { d: DAY_MS, h: HOUR_MS, m: 60_000, s: 1000, ms: 1 },
    zero: '0s',
    parse: parseDuration,
    ambiguity: durationAmbiguity,
  },
  size: {
    pattern: /^(\d+ ?(B|[Bb]ytes?)|\d+(\.\d\d?)? ?[KMGTkmgt][iI][bB]?)$/,
    symbols: { TiB: 1024 * GiB, GiB, MiB, KiB, B: 1 },
    zero: '0B',
    parse: parseByteSize,
    ambiguity: sizeAmbiguity,
  },
} as const;

export const unitOf = (declaredName: string): Unit | undefined =>
  UNITS.find(({ suffix }) => declaredName.endsWith(suffix));

/** Returns the name or dotted key that users write. */
export function publicName(declaredName: string): string {
  const unit = unitOf(declaredName);
  return unit === undefined ? declaredName : declaredName.slice(0, -unit.suffix.length) + unit.publicSuffix;
}

/** Returns each name with a unit for which publicName() gives this one. */
export const declaredNames = (name: string): string[] =>
  UNITS.filter(({ publicSuffix }) => name.endsWith(publicSuffix)).map(
    ({ suffix, publicSuffix }) => name.slice(0, name.length - publicSuffix.length) + suffix,
  );

/** Returns the value that users write, in the largest unit that is exact. Other settings keep their value. */
export function publicValue<Value>(declaredName: string, value: Value): Value | string {
  const unit = unitOf(declaredName);
  if (unit === undefined || typeof value !== 'number') return value;
  const { symbols, zero } = QUANTITIES[unit.quantity];
  const amount = value * unit.scale;
  const [symbol, size] = Object.entries(symbols).find(([, one]) => amount % one === 0) ?? ['', 1];
  return amount === 0 ? zero : `${amount / size}${symbol}`;
}

/** Returns the number of units, which may be fractional, or undefined if the value is not such a quantity. */
export function parseQuantity(value: unknown, { quantity, scale }: Unit): number | undefined {
  const { pattern, parse } = QUANTITIES[quantity];
  const amount = typeof value === 'string' && pattern.test(value) ? parse(value) : undefined;
  // In floating point, 1.1h is 3960000.0000000005 ms.
  return amount === undefined ? undefined : Number(amount.toFixed(3)) / scale;
}

/**
 * Removes phrases such as "in milliseconds" from a description. They are there for the broker's numeric option, which
 * has the same description, but users write the unit in the value.
 */
export function publicDescription(declaredName: string, description: string): string {
  const unit = unitOf(declaredName);
  if (unit === undefined) return description;
  return description
    .replace(/, in (?:milliseconds|seconds|bytes),(?= )|,? in (?:milliseconds|seconds|bytes)/, '')
    .replace(/(?<=[.;] )0(?= )/g, `"${QUANTITIES[unit.quantity].zero}"`);
}
