import { expect, it } from '@jest/globals';
import { originForm } from './http-request-target.js';

it.each([
  [undefined, '/'],
  ['/mqtt?a=http://b/c', '/mqtt?a=http://b/c'],
  ['http://127.0.0.1:8080/health/ready?x=1', '/health/ready?x=1'],
  ['HTTPS://host', '/'],
  ['http://host?x=1', '/?x=1'],
  ['*', '*'],
])('%s requests %s', (target, wanted) => {
  expect(originForm(target)).toBe(wanted);
});
