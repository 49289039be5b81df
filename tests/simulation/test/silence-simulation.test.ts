import { describe } from '@jest/globals';
import { SILENCE_PLANTED_FAULTS } from '../src/silence-planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';
import { sharedSimulator } from './run-simulation.js';

const simulate = sharedSimulator('silence');

// The run without a planted fault is the test that 1,200 topics raise no false alarm, and that all stopped ones are
// reported.
describe('a fault planted in the detection of silent topics', () => {
  eachIsFound(SILENCE_PLANTED_FAULTS, { simulate, seeds: 3 });
});
