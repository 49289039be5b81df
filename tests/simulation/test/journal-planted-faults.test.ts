import { describe } from '@jest/globals';
import { JOURNAL_PLANTED_FAULTS } from '../src/journal-planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';

describe('a fault planted in the journal', () => {
  eachIsFound(JOURNAL_PLANTED_FAULTS, { simulation: ['--journal'], seeds: 600 });
});
