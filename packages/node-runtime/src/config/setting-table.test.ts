import { expect, it } from '@jest/globals';
import { allSettings } from './schema-key-tree.js';
import { isAmong, rowOf } from './setting-owners.js';
import { SETTING_TABLE } from './setting-table.js';
import { unitOf } from './units.js';

const keys = allSettings().map(({ path }) => path.join('.'));

it('has a row for every setting', () => {
  expect(keys.filter((key) => rowOf(key.split('.')) === undefined)).toEqual([]);
});

it('has no other row, and none for a whole table of the cluster', () => {
  const others = Object.entries(SETTING_TABLE).filter(([row, { owner }]) =>
    owner === 'cluster' ? !keys.includes(row) : !keys.some((key) => isAmong(key, [row])),
  );
  expect(others).toEqual([]);
});

/**
 * The ends of the names of counts, rates and other numbers that take no unit. The manual's name of a duration has no
 * suffix by which a mistake could be recognized, so every other name is refused.
 */
const PLAIN_NUMBERS = [
  'aliases',
  'at_once',
  'batch',
  'concurrency',
  'connections',
  'deliveries',
  'disconnects',
  'factor',
  'inflight',
  'keep',
  'levels',
  'messages',
  'node_id',
  'pace',
  'partitions',
  'per_second',
  'per_second_per_address',
  'processes',
  'qos',
  'sessions',
  'shards',
  'subscriptions',
];

it('declares every duration and size with its unit', () => {
  const isPlainNumber = (key: string): boolean => PLAIN_NUMBERS.some((end) => new RegExp(`(^|[._])${end}$`).test(key));
  const problems = allSettings()
    .filter(({ kind }) => kind === 'number')
    .map(({ path }) => path.join('.'))
    .filter((key) => unitOf(key) === undefined && !isPlainNumber(key))
    .map(
      (key) =>
        `${key} would take no unit. Declare a duration as NAME_ms or NAME_seconds, NAME_size as NAME_bytes, and ` +
        'a size NAME_per_day as NAME_per_day_bytes; then run pnpm reference. For a plain number, add the end of its ' +
        'name to PLAIN_NUMBERS in this test.',
    );
  expect(problems).toEqual([]);
});
