import { expect, it } from '@jest/globals';
import { sharedSimulator, violationsOf } from './run-simulation.js';

const simulate = sharedSimulator('silence');

it('1,200 topics raise no false alarm, and all stopped ones are reported', async () => {
  expect(violationsOf(await simulate({}))).toEqual([]);
});
