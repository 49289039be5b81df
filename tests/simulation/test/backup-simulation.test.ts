import { describe, expect, it } from '@jest/globals';
import { BACKUP_PLANTED_FAULTS } from '../src/backup-planted-faults.mjs';
import type { BackupSimulationReport } from '../src/backups/backup-simulation.js';
import { eachIsFound } from './planted-faults.js';
import { sharedSimulator, violationsOf } from './run-simulation.js';

/** Few, to keep CI short: run `pnpm simulate --backups --seeds 1000` after a change to backups or to recovery. */
const SEEDS = 24;

const simulate = sharedSimulator<BackupSimulationReport>('backups');

describe('a backup of brokers under chaos', () => {
  it(`keeps its guarantees after a restore for ${SEEDS} seeds`, async () => {
    const reports = await simulate({ seeds: SEEDS });
    expect(violationsOf(reports)).toEqual([]);
    for (const count of ['acknowledgedDuringBackup', 'arrivedAfterRestore'] as const)
      expect(reports.filter(({ calls }) => calls[count] > 0).length).toBeGreaterThan(SEEDS / 2);
    expect(reports.some(({ calls }) => calls.trimmedDuringCopy > 0)).toBe(true);
  });
});

describe('a fault planted in the backup', () => {
  eachIsFound(BACKUP_PLANTED_FAULTS, { simulate, seeds: 300 });
});
