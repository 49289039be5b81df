import { expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { type Simulate, violationsOf } from './run-simulation.js';

const SEEDS = 6;

/** Half of these seeds write index checkpoints. The planted faults are with those of active-active brokers. */
export function rewindsAreCorrect(simulate: Simulate<BrokerSimulationReport>): void {
  it('a rewound client receives its messages again once and in order', async () => {
    const reports = await simulate({ from: 10497, seeds: SEEDS, seconds: 15 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ rewinds }) => rewinds > 0).length).toBeGreaterThan(SEEDS / 2);
  });
}
