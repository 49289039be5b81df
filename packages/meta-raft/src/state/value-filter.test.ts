import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { FILTER_VALUES_MAX, isOmittedBy } from './value-filter.js';

const isOmitted = isOmittedBy({ field: 'at', values: [7, 12] });

it.each([
  ['{"at":7}', true],
  ['{"v":2,"at":12,"since":3,"untold":true}', true],
  ['{"at":77}', false],
  ['{"format":7}', false],
  ['{"will":{"at":7}}', false],
  ['{"topic":",\\"at\\":7}"}', false],
  ['{"at":7,"since":3', false],
])('%s is omitted: %s', (value, expected) => {
  expect([isOmitted(value), isOmitted(Buffer.from(value))]).toEqual([expected, expected]);
});

it('omits only what a JSON parser would', () => {
  const key = fc.constantFrom('at', 'since', '"at', ',"at', 'a');
  const scalar = fc.constantFrom(7, 8, 7.5, true, ',"at":7}', '7');
  const object = fc.dictionary(key, fc.oneof(scalar, fc.dictionary(key, scalar), fc.array(fc.dictionary(key, scalar))));
  fc.assert(
    fc.property(object, (value) => !isOmitted(JSON.stringify(value)) || value['at'] === 7),
    { numRuns: 2000 },
  );
});

it('omits nothing for a field name that is no plain word', () => {
  expect(isOmittedBy({ field: '.*', values: [7] })('{"at":7}')).toBe(false);
});

it('omits nothing for a list that is too long to examine', () => {
  const values = Array.from({ length: FILTER_VALUES_MAX }, (_, at) => at);
  expect(isOmittedBy({ field: 'at', values })('{"at":7}')).toBe(true);
  expect(isOmittedBy({ field: 'at', values: [...values, 7] })('{"at":7}')).toBe(false);
});
