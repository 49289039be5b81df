import { describe } from '@jest/globals';
import { BRIDGE_PLANTED_FAULTS } from '../src/bridge-planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';
import { sharedSimulator } from './run-simulation.js';

const simulate = sharedSimulator('bridges');

describe('a fault planted in bridges', () => {
  eachIsFound(BRIDGE_PLANTED_FAULTS, { simulate, seeds: 60 });
});
