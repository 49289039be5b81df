import { describe, expect, it } from '@jest/globals';
import type { BrokerSimulationReport } from '../src/brokers/broker-simulation.js';
import { rewindsAreCorrect } from './rewinds.js';
import { sharedSimulator, violationsOf } from './run-simulation.js';

/** Few, to keep CI short: run `pnpm simulate --one-broker --seeds 1000` after a change to startup or shutdown. */
const SEEDS = 20;

const simulate = sharedSimulator<BrokerSimulationReport>('one-broker');

describe('a single broker that restarts, under chaos', () => {
  it(`keeps its guarantees for ${SEEDS} seeds`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.filter(({ calls }) => calls.acknowledged > 50).length).toBeGreaterThan(SEEDS / 2);
    for (const restart of ['stop', 'kill'])
      expect(reports.filter(({ faults }) => (faults[restart] ?? 0) > 0).length).toBeGreaterThan(SEEDS / 2);
  });

  it('keeps them with memory for only a few messages in flight', async () => {
    expect(violationsOf(await simulate({ from: 150, seeds: 6, seconds: 15 }))).toEqual([]);
  });

  it('keeps them while an application calls it from a listener and a delivery hook', async () => {
    expect(violationsOf(await simulate({ from: 200_001, seeds: 6, seconds: 15 }))).toEqual([]);
  });

  it('passes a QoS 2 message of a share group to one member, once', async () => {
    expect(violationsOf(await simulate({ from: 50_001, seeds: 4, seconds: 15 }))).toEqual([]);
  });

  rewindsAreCorrect(simulate);
});
