import { beforeAll, describe, expect, it } from '@jest/globals';
import { BACKUP_PLANTED_FAULTS } from '../src/backup-planted-faults.mjs';
import { JOIN_PLANTED_FAULTS } from '../src/join-planted-faults.mjs';
import { plantedRelease } from '../src/releases.mjs';
import type { Release } from '../src/simulator.mjs';
import { folder, runCommand, sharedSimulator } from '../test/run-simulation.js';
import { eachIsFound } from './each-is-found.js';

const simulate = sharedSimulator('cluster', { planted: true });

describe('a fault planted in the server', () => {
  let release: Release;
  beforeAll(async () => {
    release = await plantedRelease(folder);
  });
  eachIsFound([...JOIN_PLANTED_FAULTS, ...BACKUP_PLANTED_FAULTS], {
    simulate: (job, { scenario = 'backup-of-one-node' }) => simulate({ ...job, cluster: { release, scenario } }),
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
