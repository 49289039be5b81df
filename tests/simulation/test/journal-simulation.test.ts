import { describe, expect, it } from '@jest/globals';
import type { JournalSimulationReport } from '@robustmq/journal-engine/testing';
import { runCommand, sharedSimulator, violationsOf } from './run-simulation.js';

const SEEDS = 100;

const simulate = sharedSimulator<JournalSimulationReport>('journal');

describe('the replicated journal under chaos', () => {
  it(`keeps its guarantees for ${SEEDS} seeds of 5 simulated seconds, deterministically`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports).toHaveLength(SEEDS);
    // Each fault must occur often enough, or it is not tested.
    const share = (happened: (report: JournalSimulationReport) => boolean) => reports.filter(happened).length / SEEDS;
    expect(share(({ calls }) => calls.acknowledged > 30)).toBeGreaterThan(0.8);
    expect(share(({ calls }) => calls.unknown > 0)).toBeGreaterThan(0.3);
    expect(share(({ calls }) => calls.pages > 10)).toBeGreaterThan(0.1);
    expect(share(({ epochs }) => epochs > 3)).toBeGreaterThan(0.5);
    expect(share(({ repaired }) => repaired > 0)).toBeGreaterThan(0.3);
    expect(share(({ swaps }) => swaps > 0)).toBeGreaterThan(0.1);
    expect(share(({ policyChanges }) => policyChanges > 2)).toBeGreaterThan(0.15);
    expect(share(({ tiered }) => tiered > 0)).toBeGreaterThan(0.3);
    for (const fault of ['store away', 'store slow', 'rotten object'])
      expect([fault, share(({ faults }) => (faults[fault] ?? 0) > 0) > 0.05]).toEqual([fault, true]);
    for (const fault of [
      'power loss',
      'power loss of all',
      'pause',
      'split',
      'meta away',
      'disk error',
      'disk full',
      'disk away',
    ]) {
      expect([fault, share(({ faults }) => (faults[fault] ?? 0) > 0) > 0.15]).toEqual([fault, true]);
    }
    expect(share(({ disks }) => disks > 1)).toBeGreaterThan(0.2);
    const again = await runCommand('--journal', '--from', '3', '--seeds', '2');
    expect([again.code, again.reports]).toEqual([0, reports.slice(2, 4)]);
    expect(new Set(reports.map(({ trace }) => trace)).size).toBe(SEEDS);
  });

  it('keeps its guarantees when a disk loses data', async () => {
    const reports = await simulate({ from: 2_000_001, seeds: 20 });
    expect(violationsOf(reports)).toEqual([]);
    expect(reports.flatMap(({ faults }) => Object.keys(faults))).toEqual(
      expect.arrayContaining(['missing WAL', 'earlier copy']),
    );
  });

  it('keeps its guarantees for seeds that exposed a rare bug', async () => {
    // Regression: files were left behind on a disk that returned.
    expect(violationsOf(await simulate({ from: 310163 }))).toEqual([]);
    // A late fence reaches a disk that has just deleted its replica of a closed segment, which is no loss.
    expect(violationsOf(await simulate({ from: 730211 }))).toEqual([]);
  });
});
