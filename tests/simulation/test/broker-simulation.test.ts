import { describe, expect, it } from '@jest/globals';
import { BROKER_PLANTED_FAULTS } from '../src/broker-planted-faults.mjs';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { eachIsFound } from './planted-faults.js';
import { reportsOf } from './run-simulation.js';

/**
 * Few, because each takes a second of CPU time. Run `pnpm simulate --brokers --seeds 1000` after a change to failover.
 */
const SEEDS = 6;

describe('active-standby brokers under chaos', () => {
  it(`keep their guarantees for ${SEEDS} seeds, deterministically`, async () => {
    const { run, reports } = await reportsOf<BrokerSimulationReport>('--brokers', '--seeds', String(SEEDS));
    expect(run.lines.filter((line) => line.includes('VIOLATION') || line.includes('replay'))).toEqual([]);
    expect(run.code).toBe(0);
    // Each fault must occur often enough, or it is not tested.
    expect(reports.filter(({ calls }) => calls.acknowledged > 50).length).toBeGreaterThan(SEEDS / 2);
    expect(reports.filter(({ takeOvers }) => takeOvers > 1).length).toBeGreaterThan(SEEDS / 2);
    const again = await reportsOf<BrokerSimulationReport>('--brokers', '--seeds', '1', '--from', String(SEEDS));
    expect(again.reports).toEqual(reports.slice(-1));
  });
});

describe('a fault planted in active-standby brokers', () => {
  eachIsFound(BROKER_PLANTED_FAULTS, { simulation: ['--brokers'], seeds: 200 });
});
