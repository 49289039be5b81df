import { describe } from '@jest/globals';
import { BRIDGE_PLANTED_FAULTS } from '../src/bridge-planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';

describe('a fault planted in bridges', () => {
  eachIsFound(BRIDGE_PLANTED_FAULTS, { simulation: ['--bridges'], seeds: 60 });
});
