import { describe, expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { runCommand, sharedSimulator, violationsOf } from './run-simulation.js';

/**
 * Few, because each takes a second of CPU time. Run `pnpm simulate --brokers --seeds 1000` after a change to failover.
 */
const SEEDS = 6;

const simulate = sharedSimulator<BrokerSimulationReport>('brokers');

describe('active-standby brokers under chaos', () => {
  it(`keep their guarantees for ${SEEDS} seeds, deterministically`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    // Each fault must occur often enough, or it is not tested.
    expect(reports.filter(({ calls }) => calls.acknowledged > 50).length).toBeGreaterThan(SEEDS / 2);
    expect(reports.filter(({ takeOvers }) => takeOvers > 1).length).toBeGreaterThan(SEEDS / 2);
    const again = await runCommand('--brokers', '--seeds', '1', '--from', String(SEEDS));
    expect(again.reports).toEqual(reports.slice(-1));
  });
});
