import { expect, it } from '@jest/globals';
import { rejectionReason } from './error-codes.js';

it('a rejected timestamp names the limit that Kafka 4 sets by default first', () => {
  expect(rejectionReason(32)).toMatch(/clock.*timestamp\.after\.max\.ms.*timestamp\.before\.max\.ms/);
});
