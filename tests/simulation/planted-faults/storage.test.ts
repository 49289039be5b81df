import { describe, expect, it } from '@jest/globals';
import { JOURNAL_PLANTED_FAULTS } from '../src/journal-planted-faults.mjs';
import { PLANTED_FAULTS } from '../src/planted-faults.mjs';
import { runCommand, sharedSimulator } from '../test/run-simulation.js';
import { eachIsFound } from './each-is-found.js';

describe('a fault planted in the metadata service', () => {
  eachIsFound(PLANTED_FAULTS, { simulate: sharedSimulator('meta', { planted: true }), seeds: 600 });
});

describe('a fault planted in the journal', () => {
  eachIsFound(JOURNAL_PLANTED_FAULTS, { simulate: sharedSimulator('journal', { planted: true }), seeds: 600 });

  it('makes the command print how to replay the violation, and exit with 1', async () => {
    const { code, output } = await runCommand('--journal', '--plant', 'ack-before-sync', '--until', 'violation');
    expect(output).toMatch(/VIOLATION: .*\n {2}replay: pnpm simulate .* --journal --plant ack-before-sync\n/);
    expect(code).toBe(1);
  });
});
