import { expect, test } from '@jest/globals';
import { ArgumentChecks } from './argument-checks.js';

const check = new ArgumentChecks((problem) => new RangeError(problem));

test('bytes() encodes text as UTF-8 and respects the bounds of a view', () => {
  expect(check.bytes('value', 'é').toString('hex')).toBe('c3a9');
  expect(check.bytes('value', new Uint8Array([1, 2, 3]).subarray(1, 2)).toString('hex')).toBe('02');
});

test.each<[string, () => unknown]>([
  ['value is an object: expected a string, Buffer or Uint8Array', () => check.bytes('value', { length: 1 })],
  ['value contains an unpaired surrogate, which UTF-8 cannot encode', () => check.bytes('value', '\ud800')],
  ['key is missing: expected a string', () => check.string('key', undefined)],
  ['ttl is a string: expected a whole number from 0 to 2^53 - 1', () => check.integer('ttl', '1')],
  ['port is 9: expected a whole number from 1 to 8', () => check.integer('port', 9, { low: 1, high: 8 })],
  ['kind is "c": expected one of "a", "b"', () => check.oneOf('kind', 'c', ['a', 'b'])],
  ['storage is a promise: expected an object', () => check.object('storage', Promise.resolve())],
  ['clock.wallMs is missing: expected a function', () => check.object('clock', {}, ['wallMs'])],
])('%s', (message, call) => {
  expect(call).toThrow(new RangeError(message));
});
