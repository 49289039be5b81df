import { beforeAll, describe, expect, it } from '@jest/globals';
import { BACKUP_PLANTED_FAULTS } from '../src/backup-planted-faults.mjs';
import type { ClusterReport } from '../src/cluster/run.js';
import { JOIN_PLANTED_FAULTS } from '../src/join-planted-faults.mjs';
import { builtReleases, plantedRelease } from '../src/releases.mjs';
import type { ClusterJob, Release } from '../src/simulator.mjs';
import { eachIsFound } from './planted-faults.js';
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

describe('a fault planted in the server', () => {
  let release: Release;
  beforeAll(async () => {
    release = await plantedRelease(folder);
  });
  const faults = [...JOIN_PLANTED_FAULTS, ...BACKUP_PLANTED_FAULTS];
  const scenarioOf = (plant?: string) => faults.find(({ name }) => name === plant)?.scenario ?? 'backup-of-one-node';
  eachIsFound(faults, {
    simulate: (job) => simulate({ ...job, cluster: { release, scenario: scenarioOf(job.plant) } }),
    seeds: 20,
  });

  it('is reported with its story and the command that replays it', async () => {
    const { code, output } = await runCommand(
      '--scenario',
      'emptied-voters',
      '--plant',
      'founds-alone',
      '--seeds',
      '1',
    );
    expect(output).toMatch(/^seed 1 \w+ VIOLATION: .*\n +[\d.]+ node\d +short list for 5 s\n/);
    expect(output).toContain(
      'replay: pnpm simulate --seeds 1 --from 1 --seconds 60 --cluster --scenario emptied-voters --plant founds-alone',
    );
    expect(code).toBe(1);
  });
});
