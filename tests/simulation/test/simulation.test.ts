import { describe, expect, it } from '@jest/globals';
import type { MetaSimulationReport } from '@robustmq/meta-raft/testing';
import { runCommand, sharedSimulator, violationsOf } from './run-simulation.js';

const SEEDS = 40;

const simulate = sharedSimulator<MetaSimulationReport>('meta');

describe('the metadata service under chaos', () => {
  it(`keeps its guarantees for ${SEEDS} seeds of 60 simulated seconds, deterministically`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports).toHaveLength(SEEDS);
    // Each fault must occur often enough, or it is not tested.
    const share = (happened: (report: MetaSimulationReport) => boolean) => reports.filter(happened).length / SEEDS;
    expect(share(({ snapshots }) => snapshots > 0)).toBeGreaterThan(0.05);
    expect(share(({ leasesEnded }) => leasesEnded > 0)).toBeGreaterThan(0.5);
    expect(share(({ leaders }) => leaders > 2)).toBeGreaterThan(0.5);
    expect(share(({ restarts }) => restarts > 0)).toBeGreaterThan(0.1);
    expect(share(({ bitsFlipped }) => bitsFlipped > 0)).toBeGreaterThan(0.05);
    expect(share(({ damageFound }) => damageFound > 0)).toBeGreaterThan(0.03);
    expect(share(({ shortMs }) => shortMs > 0)).toBeGreaterThan(0.05);
    expect(share(({ transactions }) => transactions > 0)).toBeGreaterThan(0.3);
    expect(share(({ watched }) => watched > 20)).toBeGreaterThan(0.8);
    expect(share(({ calls }) => calls.returned > 50)).toBeGreaterThan(0.8);
    expect(share(({ unjudged }) => unjudged > 0)).toBeLessThan(0.05);
    for (const fault of [
      'power loss',
      'pause',
      'one-way cut',
      'disk stall',
      'membership change',
      'leadership transfer',
    ]) {
      expect([fault, share(({ faults }) => (faults[fault] ?? 0) > 0) > 0.2]).toEqual([fault, true]);
    }
    const again = await runCommand('--from', '3', '--seeds', '2');
    expect(again.reports).toEqual(reports.slice(2, 4));
    expect(new Set(reports.map(({ trace }) => trace)).size).toBe(SEEDS);
  });

  it('keeps them when a voter loses data', async () => {
    const reports = await simulate({ from: 2_000_001, seeds: 4, seconds: 40 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.some(({ faults }) => faults['earlier copy'])).toBe(true);
  });

  it('removes a lost node although the first attempts time out on a stalled disk', async () => {
    const reports = await simulate({ from: 415_300 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports).toMatchObject([{ bitsFlipped: 1 }]);
  });

  it.each([
    ['every new leader is isolated', 50000],
    ['leadership transfers fail', 51000],
  ])('keeps them when %s', async (_, from) => {
    expect(violationsOf(await simulate({ from, seeds: 3, seconds: 10 }))).toEqual([]);
  });
});
