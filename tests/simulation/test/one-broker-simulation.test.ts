import { describe, expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { ONE_BROKER_PLANTED_FAULTS } from '../src/one-broker-planted-faults.mjs';
import { eachIsFound } from './planted-faults.js';
import { reportsOf } from './run-simulation.js';

/** Few, to keep CI short: run `pnpm simulate --one-broker --seeds 1000` after a change to startup or shutdown. */
const SEEDS = 20;

describe('a single broker that restarts, under chaos', () => {
  it(`keeps its guarantees for ${SEEDS} seeds`, async () => {
    const { run, reports } = await reportsOf<BrokerSimulationReport>('--one-broker', '--seeds', String(SEEDS));
    expect(run.lines.filter((line) => line.includes('VIOLATION') || line.includes('replay'))).toEqual([]);
    expect(run.code).toBe(0);
    expect(reports.filter(({ calls }) => calls.acknowledged > 50).length).toBeGreaterThan(SEEDS / 2);
    for (const restart of ['stop', 'kill'])
      expect(reports.filter(({ faults }) => (faults[restart] ?? 0) > 0).length).toBeGreaterThan(SEEDS / 2);
  });
});

describe('a fault planted in a single broker', () => {
  eachIsFound(ONE_BROKER_PLANTED_FAULTS, { simulation: ['--one-broker'], seeds: 200 });
});
