import { expect, it } from '@jest/globals';
import { formatInteger, formatList, nodeList, plural } from './wording.js';

it.each([0, 7, 999, 999.5, 1000, 24_857, -123, -123_456, Number.MAX_SAFE_INTEGER])(
  'formats %d as Intl does',
  (value) => {
    expect(formatInteger(value)).toBe(Math.round(value).toLocaleString('en'));
  },
);

it('formats lists as Intl does', () => {
  for (const items of [[], ['a'], ['a', 'b'], ['a', 'b', 'c']]) {
    expect(formatList(items)).toBe(new Intl.ListFormat('en-GB').format(items));
    expect(formatList(items, 'or')).toBe(new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(items));
  }
});

it('uses the singular only for one', () => {
  expect([0, 1, 1200].map((count) => plural(count, 'job'))).toEqual(['0 jobs', '1 job', '1,200 jobs']);
  expect(plural(2, 'loss', 'losses')).toBe('2 losses');
  expect([[], [1], [1, 2, 3]].map((ids) => nodeList(ids))).toEqual(['no nodes', 'node 1', 'nodes 1, 2 and 3']);
});
