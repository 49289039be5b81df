import { readFileSync } from 'node:fs';
import { describe, expect, it } from '@jest/globals';
import { GiB, KiB, MiB } from '@robustmq/stdx/byte-size';
import {
  CHECK_OPTIONS,
  CONNECTION_OPTIONS,
  FLAPPING_OPTIONS,
  type OptionFacts,
  resolveOptions,
  SESSION_OPTIONS,
} from './option-tables.js';

const TABLES = { ...CONNECTION_OPTIONS, ...FLAPPING_OPTIONS, ...SESSION_OPTIONS };
const UNITS: Readonly<Record<string, number>> = { KiB, MiB, GiB, days: 24 * 3_600_000 };

/** Parses the defaults that comments state: `Default 64 MiB: …`, `Default slow: …`. */
function defaultsInComments(): ReadonlyMap<string, string | number> {
  const source = readFileSync(new URL(import.meta.url.replace('.test.ts', '.ts')), 'utf8');
  const defaults = source.matchAll(/\* Default ([\w,]+)(?: (KiB|MiB|GiB|days))?(?:(?!\*\/).)*\*\/\s*(\w+): \{/gs);
  return new Map(
    [...defaults].map(([, text = '', unit, name = '']) => {
      const number = Number(text.replaceAll(',', '')) * (UNITS[unit ?? ''] ?? 1);
      return [name, Number.isNaN(number) ? text : number * (name.includes('Seconds') && unit === 'days' ? 0.001 : 1)];
    }),
  );
}

describe('the option tables', () => {
  it('state the actual default in each comment', () => {
    const inForce = Object.entries<OptionFacts>(TABLES).map(([name, { standard }]) => [name, standard]);
    expect(Object.fromEntries(defaultsInComments())).toEqual(Object.fromEntries(inForce));
  });

  it('have valid defaults', () => {
    for (const table of [CONNECTION_OPTIONS, FLAPPING_OPTIONS, CHECK_OPTIONS, SESSION_OPTIONS])
      expect(Object.keys(resolveOptions(table, {}, ''))).toEqual(Object.keys(table));
  });

  it('reject an out-of-range number and an unknown choice, and list the valid values', () => {
    const limits = (given: object) => () => resolveOptions(CONNECTION_OPTIONS, given, 'limits.');
    expect(limits({ connectionsMax: 0 })).toThrow(
      'limits.connectionsMax is 0; a whole number from 1 to 10000000 is needed',
    );
    expect(limits({ rateExceeded: 'ban' })).toThrow('limits.rateExceeded is ban; one of slow, disconnect is needed');
    expect(limits({ rateExceeded: undefined })()).toMatchObject({ rateExceeded: 'slow' });
  });
});
