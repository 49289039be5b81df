import { describe, expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { SIDE_BY_SIDE_PLANTED_FAULTS } from '../src/side-by-side-planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';
import { reportsOf } from './run-simulation.js';

/**
 * Few, because each takes half a second of CPU time. Run `pnpm simulate --many-brokers --seeds 1000` after a change to
 * the cluster code.
 */
const SEEDS = 8;

describe('active-active brokers under chaos', () => {
  it(`keep their guarantees for ${SEEDS} seeds`, async () => {
    const { run, reports } = await reportsOf<BrokerSimulationReport>('--many-brokers', '--seeds', String(SEEDS));
    expect(run.lines.filter((line) => line.includes('VIOLATION') || line.includes('replay'))).toEqual([]);
    expect(run.code).toBe(0);
    expect(reports.filter(({ calls }) => calls.acknowledged > 50).length).toBeGreaterThan(SEEDS / 2);
  });

  it('keep them when storage sends pages with the log ends', async () => {
    const { run } = await reportsOf('--many-brokers', '--from', '70', '--seeds', '4', '--seconds', '15');
    expect([run.code, run.lines.filter((line) => line.includes('VIOLATION'))]).toEqual([0, []]);
  });

  it('keep them while their streams change', async () => {
    const { run } = await reportsOf('--many-brokers', '--from', '442', '--seeds', '4', '--seconds', '15');
    expect([run.code, run.lines.filter((line) => line.includes('VIOLATION'))]).toEqual([0, []]);
  });
});

describe('a fault planted in active-active brokers', () => {
  eachIsFound(SIDE_BY_SIDE_PLANTED_FAULTS, { simulation: ['--many-brokers', '--seconds', '15'], seeds: 100 });
});
