import { expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { reportsOf } from './run-simulation.js';

const SEEDS = 6;

// Half of these seeds write index checkpoints. The planted faults are with those of active-active brokers.
it.each(['--one-broker', '--many-brokers'])(
  'a rewound client receives its messages again once and in order, under the faults of %s',
  async (simulation) => {
    const seeds = ['--from', '10497', '--seeds', String(SEEDS), '--seconds', '15'];
    const { run, reports } = await reportsOf<BrokerSimulationReport>(simulation, ...seeds);
    expect(run.lines.filter((line) => line.includes('VIOLATION'))).toEqual([]);
    expect(run.code).toBe(0);
    expect(reports.filter(({ rewinds }) => rewinds > 0).length).toBeGreaterThan(SEEDS / 2);
  },
);
