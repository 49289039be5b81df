// Checks that each numbered rule of MQTT 5.0 and 3.1.1 has a test in this package. A test cites the rule in brackets,
// in its title or in a comment above it: `[MQTT-1.5.4-1]` is a rule of MQTT 5.0, `[MQTT311-3.8.3-4]` a rule specific to
// MQTT 3.1.1, and `[MQTT5 §2.1.4]` an unnumbered rule.

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from '@jest/globals';

const SOURCE = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '..');
const TESTS = path.resolve(SOURCE, '../test');

/** The count of numbered statements per section. `from` is set if the numbering does not start at 1. */
type Sections = Readonly<Record<string, number | { readonly from: number; readonly to: number }>>;

const MQTT5: Sections = {
  '1.5.4': 3, '1.5.5': 1, '1.5.7': 1, '2.1.3': 1, '2.2.1': { from: 2, to: 6 }, '2.2.2': 1, '3.1.0': 2, '3.1.2': 30,
  '3.1.3': 12, '3.1.4': 6, '3.2.0': 2, '3.2.2': 22, '3.3.1': 13, '3.3.2': 20, '3.3.4': 10, '3.4.2': 3, '3.5.2': 3,
  '3.6.1': 1, '3.6.2': 3, '3.7.2': 3, '3.8.1': 1, '3.8.3': 5, '3.8.4': 8, '3.9.2': 2, '3.9.3': 2, '3.10.1': 1,
  '3.10.3': 2, '3.10.4': 6, '3.11.2': 2, '3.11.3': 2, '3.12.4': 1, '3.14.0': 1, '3.14.1': 1, '3.14.2': 4, '3.14.4': 3,
  '3.15.1': 1, '3.15.2': 3, '4.1.0': 2, '4.2.0': 1, '4.3.1': 1, '4.3.2': 5, '4.3.3': 13, '4.4.0': 2, '4.5.0': 2,
  '4.6.0': 6, '4.7.0': 1, '4.7.1': 2, '4.7.2': 1, '4.7.3': 4, '4.8.2': 6, '4.9.0': 3, '4.12.0': 7, '4.12.1': 2,
  '4.13.1': 1, '4.13.2': 1, '6.0.0': 4,
}; // biome-ignore format: a table

const MQTT311: Sections = {
  '1.5.3': 3, '2.2.2': 2, '2.3.1': 7, '3.1.0': 2, '3.1.2': 24, '3.1.3': 11, '3.1.4': 5, '3.2.0': 1, '3.2.2': 6,
  '3.3.1': 12, '3.3.2': 3, '3.3.4': 1, '3.3.5': 2, '3.6.1': 1, '3.8.1': 1, '3.8.3': 4, '3.8.4': 6, '3.9.3': 2,
  '3.10.1': 1, '3.10.3': 2, '3.10.4': 6, '3.12.4': 1, '3.14.1': 1, '3.14.4': 3, '4.1.0': 2, '4.3.1': 1, '4.3.2': 2,
  '4.3.3': 2, '4.4.0': 1, '4.5.0': 2, '4.6.0': 6, '4.7.1': 3, '4.7.2': 1, '4.7.3': 4, '4.8.0': 2, '6.0.0': 4,
}; // biome-ignore format: a table

function rulesOf(prefix: string, sections: Sections): string[] {
  return Object.entries(sections).flatMap(([section, numbers]) => {
    const { from, to } = typeof numbers === 'number' ? { from: 1, to: numbers } : numbers;
    return Array.from({ length: to - from + 1 }, (_, i) => `${prefix}-${section}-${from + i}`);
  });
}

/** Rules that apply only to clients. */
const OF_CLIENTS = [
  'MQTT-3.1.2-20', 'MQTT-3.1.2-21', 'MQTT-3.2.2-4', 'MQTT-3.2.2-5', 'MQTT-3.2.2-14', 'MQTT-3.3.2-10', 'MQTT-3.3.4-8',
  'MQTT-4.5.0-2', 'MQTT-4.6.0-1',
]; // biome-ignore format: a table

/** Rules for servers that omit a feature or make a different choice than this broker. */
const OF_OTHER_SERVERS = {
  'MQTT-3.2.2-13': 'a retained will is refused by a server without retained messages',
  'MQTT-3.3.4-5': 'overlapping subscriptions get a copy each; here the session gets one',
  'MQTT311-3.8.3-2': 'filters with wildcards are refused by a server without wildcards',
};

/** MQTT 3.1.1 rules that MQTT 5.0 repeats under another number. The MQTT 5.0 test covers both. */
const ALSO_IN_MQTT5: Readonly<Record<string, string>> = {
  '1.5.3-1': '1.5.4-1', '1.5.3-2': '1.5.4-2', '1.5.3-3': '1.5.4-3', '2.2.2-1': '2.1.3-1', '2.2.2-2': '2.1.3-1',
  '2.3.1-1': '2.2.1-3', '2.3.1-2': '2.2.1-3', '2.3.1-3': '4.4.0-1', '2.3.1-4': '2.2.1-4', '2.3.1-5': '2.2.1-2',
  '2.3.1-6': '2.2.1-5', '2.3.1-7': '2.2.1-6', '3.1.0-1': '3.1.0-1', '3.1.0-2': '3.1.0-2', '3.1.2-1': '3.1.2-1',
  '3.1.2-2': '3.1.2-2', '3.1.2-3': '3.1.2-3', '3.1.2-4': '3.1.2-5', '3.1.2-5': '4.5.0-1', '3.1.2-6': '3.1.2-4',
  '3.1.2-7': '3.3.1-5', '3.1.2-8': '3.1.2-8', '3.1.2-9': '3.1.2-9', '3.1.2-10': '3.1.2-10', '3.1.2-11': '3.1.2-11',
  '3.1.2-12': '3.1.2-8', '3.1.2-13': '3.1.2-11', '3.1.2-14': '3.1.2-12', '3.1.2-15': '3.1.2-13',
  '3.1.2-16': '3.1.2-14', '3.1.2-17': '3.1.2-15', '3.1.2-18': '3.1.2-16', '3.1.2-19': '3.1.2-17',
  '3.1.2-20': '3.1.2-18', '3.1.2-21': '3.1.2-19', '3.1.2-23': '3.1.2-20', '3.1.2-24': '3.1.2-22',
  '3.1.3-1': '3.1.3-1', '3.1.3-2': '3.1.3-2', '3.1.3-3': '3.1.3-3', '3.1.3-4': '3.1.3-4', '3.1.3-5': '3.1.3-5',
  '3.1.3-6': '3.1.3-6', '3.1.3-7': '3.1.3-6', '3.1.3-9': '3.1.3-8', '3.1.3-10': '3.1.3-11', '3.1.3-11': '3.1.3-12',
  '3.1.4-2': '3.1.4-3', '3.1.4-3': '3.1.4-4', '3.1.4-4': '3.1.4-5', '3.1.4-5': '3.1.4-6', '3.2.0-1': '3.2.0-1',
  '3.2.2-1': '3.2.2-2', '3.2.2-2': '3.2.2-3', '3.2.2-3': '3.2.2-3', '3.2.2-4': '3.2.2-6', '3.2.2-5': '3.2.2-7',
  '3.2.2-6': '3.2.2-8', '3.3.1-1': '3.3.1-1', '3.3.1-2': '3.3.1-2', '3.3.1-3': '3.3.1-3', '3.3.1-4': '3.3.1-4',
  '3.3.1-5': '3.3.1-5', '3.3.1-6': '3.3.1-9', '3.3.1-7': '3.3.1-5', '3.3.1-8': '3.3.1-9', '3.3.1-9': '3.3.1-12',
  '3.3.1-10': '3.3.1-6', '3.3.1-11': '3.3.1-7', '3.3.1-12': '3.3.1-8', '3.3.2-1': '3.3.2-1', '3.3.2-2': '3.3.2-2',
  '3.3.2-3': '3.3.2-3', '3.3.4-1': '3.3.4-1', '3.3.5-1': '3.3.4-2', '3.6.1-1': '3.6.1-1', '3.8.1-1': '3.8.1-1',
  '3.8.3-1': '3.8.3-1', '3.8.3-3': '3.8.3-2', '3.8.4-1': '3.8.4-1', '3.8.4-2': '3.8.4-2', '3.8.4-3': '3.8.4-3',
  '3.8.4-4': '3.8.4-5', '3.8.4-5': '3.8.4-6', '3.8.4-6': '3.8.4-8', '3.9.3-1': '3.9.3-1', '3.10.1-1': '3.10.1-1',
  '3.10.3-1': '3.10.3-1', '3.10.3-2': '3.10.3-2', '3.10.4-1': '3.10.4-1', '3.10.4-2': '3.10.4-2',
  '3.10.4-3': '3.10.4-3', '3.10.4-4': '3.10.4-4', '3.10.4-5': '3.10.4-5', '3.10.4-6': '3.10.4-6',
  '3.12.4-1': '3.12.4-1', '3.14.1-1': '3.14.1-1', '3.14.4-1': '3.14.4-2', '3.14.4-2': '3.14.4-1',
  '3.14.4-3': '3.14.4-3', '4.1.0-1': '4.1.0-1', '4.1.0-2': '4.1.0-1', '4.3.1-1': '4.3.1-1', '4.3.2-1': '4.3.2-3',
  '4.3.2-2': '4.3.2-4', '4.3.3-1': '4.3.3-5', '4.3.3-2': '4.3.3-10', '4.4.0-1': '4.4.0-1', '4.5.0-1': '4.5.0-1',
  '4.5.0-2': '4.5.0-2', '4.6.0-1': '4.6.0-1', '4.6.0-2': '4.6.0-2', '4.6.0-3': '4.6.0-3', '4.6.0-4': '4.6.0-4',
  '4.6.0-5': '4.6.0-6', '4.6.0-6': '4.6.0-5', '4.7.1-1': '4.7.0-1', '4.7.1-2': '4.7.1-1', '4.7.1-3': '4.7.1-2',
  '4.7.2-1': '4.7.2-1', '4.7.3-2': '4.7.3-2', '4.7.3-3': '4.7.3-3', '4.7.3-4': '4.7.3-4', '4.8.0-1': '4.13.1-1',
  '6.0.0-1': '6.0.0-1', '6.0.0-2': '6.0.0-2', '6.0.0-3': '6.0.0-3', '6.0.0-4': '6.0.0-4',
}; // biome-ignore format: a table

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => path.join(directory, name));

const isTest = (file: string): boolean => file.endsWith('.test.ts');

/** The rules that tests cite, in brackets or as a value in a table row. */
const shown = new Set(
  [...filesIn(SOURCE), ...filesIn(TESTS)]
    .filter((file) => isTest(file) && file !== fileURLToPath(import.meta.url))
    .flatMap((file) => [...readFileSync(file, 'utf8').matchAll(/[['](MQTT\d*(?:-\d| §)[^\]'\n]*)[\]']/g)])
    .map(([, rule = '']) => rule),
);

const rules = [...rulesOf('MQTT', MQTT5), ...rulesOf('MQTT311', MQTT311)];

describe('the numbered rules of MQTT', () => {
  it('match the count in appendix B of each specification', () => {
    expect([rulesOf('MQTT', MQTT5).length, rulesOf('MQTT311', MQTT311).length]).toEqual([251, 137]);
  });

  it('each have a test, except rules for clients or other servers', () => {
    const without = new Set([...OF_CLIENTS, ...Object.keys(OF_OTHER_SERVERS)]);
    const sameRule = (rule: string): string => {
      const other = rule.startsWith('MQTT311-') ? ALSO_IN_MQTT5[rule.slice('MQTT311-'.length)] : undefined;
      return other === undefined ? rule : `MQTT-${other}`;
    };
    expect(rules.filter((rule) => !without.has(sameRule(rule)) && !shown.has(sameRule(rule)))).toEqual([]);
    expect([...without].filter((rule) => shown.has(rule))).toEqual([]);
  });

  it('include every number that tests and sources cite, and unnumbered rules have a test too', () => {
    const cited = new Set(shown);
    for (const file of filesIn(SOURCE)) {
      if (isTest(file) || file.includes('testing')) continue;
      const text = readFileSync(file, 'utf8');
      for (const [rule] of text.matchAll(/MQTT(?:311)?-\d+\.\d+\.\d+-\d+/g)) cited.add(rule);
      for (const [, section = ''] of text.matchAll(/'(MQTT\d+ §[^']+)'/g)) cited.add(section);
    }
    const known = new Set(rules);
    expect([...cited].filter((rule) => !(rule.includes('§') ? shown.has(rule) : known.has(rule))).sort()).toEqual([]);
    expect(cited.size).toBeGreaterThan(rules.length / 2);
  });
});
