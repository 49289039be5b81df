import { expect, it } from '@jest/globals';
import { isOutage } from './safe-callbacks.js';

it.each([
  [{ code: 'ENOENT', syscall: 'open' }, false],
  [{ code: 'ENOENT', syscall: 'connect' }, true],
  [{ code: 'EMFILE', syscall: 'open' }, true],
  [{ cause: { code: '57P03' } }, true],
  [{ code: '42P01' }, false],
])('%j is an outage: %s', (fields, expected) => {
  expect(isOutage(Object.assign(new Error('test'), fields))).toBe(expected);
});
