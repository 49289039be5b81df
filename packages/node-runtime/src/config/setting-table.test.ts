import { expect, it } from '@jest/globals';
import { allSettings } from './schema-key-tree.js';
import { isAmong, rowOf } from './setting-owners.js';
import { SETTING_TABLE } from './setting-table.js';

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
