import { beforeAll, describe, expect, it } from '@jest/globals';
import type { ClusterReport } from '../src/cluster/run.js';
import { builtReleases } from '../src/releases.mjs';
import type { ClusterJob } from '../src/simulator.mjs';
import { failuresOf, folder, runCommand, sharedSimulator } from './run-simulation.js';

/** Few, because each takes 20 s of CPU time. Run `pnpm simulate --cluster --minutes 60` before a release. */
const SEEDS = 3;

const simulate = sharedSimulator<ClusterReport>('cluster');
let cluster: ClusterJob;
beforeAll(async () => {
  cluster = await builtReleases(folder, { rebuilds: false }); // other tests run the built server meanwhile
});

describe('whole nodes under random faults', () => {
  it(`keep their guarantees for ${SEEDS} seeds, which another process replays exactly`, async () => {
    const reports = await simulate({ cluster, seeds: SEEDS });
    expect(failuresOf(reports)).toEqual([]);
    expect(reports.every(({ calls }) => Number(calls['acknowledged']) > 0)).toBe(true);
    const replayed = await runCommand('--cluster', '--seeds', '1', '--from', String(SEEDS));
    expect(replayed.reports).toEqual(reports.slice(-1));
  });
});
