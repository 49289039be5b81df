import { expect, it } from '@jest/globals';
import { codeIn } from './reason.js';

it.each([
  ['status 400: PIN (SQLSTATE 47110)', 'status 400'],
  ['invalid input: "(SQLSTATE 47110)" (SQLSTATE 22P02)', 'SQLSTATE 22P02'],
  ['too cold (trigger guard, SQLSTATE P0001)', 'SQLSTATE P0001'],
  ['the remote broker does not authorize it (reason code 0x87)', 'reason code 0x87'],
  ['the topic rejects the record as invalid (Kafka error 87)', 'Kafka error 87'],
  ['the payload is not valid JSON', undefined],
])('the code in %j is %s', (reason, code) => {
  expect(codeIn(reason)).toBe(code);
});
