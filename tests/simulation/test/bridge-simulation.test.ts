import { expect, it } from '@jest/globals';
import { sharedSimulator, violationsOf } from './run-simulation.js';

const simulate = sharedSimulator('bridges');

it('a bridge keeps its guarantees through faults', async () => {
  expect(violationsOf(await simulate({}))).toEqual([]);
});
