import { describe } from '@jest/globals';
import { PLANTED_FAULTS } from '../src/planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';

describe('a fault planted in the metadata service', () => {
  eachIsFound(PLANTED_FAULTS, { simulation: [], seeds: 600 });
});
