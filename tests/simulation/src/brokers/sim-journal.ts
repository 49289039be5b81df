// The real journal of one machine, on a simulated disk.

import { type JournalDeps, type RunningJournal, startJournal } from '@robustmq/journal-engine';
import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import { readRestoreRecord } from '@robustmq/roles';
import type { Prng } from '@robustmq/stdx/prng';
import { SimDisk } from '../../../../packages/wal/src/testing/index.js';

const SYNC_MS_MAX = 3;

/** Small values, so that segments roll and expire within seconds. */
const drawOptions = (prng: Prng) => ({
  directory: '/journal',
  clusterName: 'simulated',
  nodeId: 1,
  segmentBytes: prng.pick([2_000, 10_000, 100_000]),
  segmentAgeMs: prng.pick([2_000, 3_600_000]),
  compactSegmentBytes: 16_384,
  retentionIntervalMs: prng.pick([1_000, 1_000, 10_000]),
  batchBytes: 1_024,
  indexIntervalBytes: 256,
  tailCacheBytes: prng.pick([0, 100_000]),
  checkpointBytes: 65_536,
  walFileBytes: 32_768,
  diskReserveBytes: 0,
});

export class SimJournal {
  readonly disk: SimDisk;
  readonly options: ReturnType<typeof drawOptions>;

  constructor(world: SimWorld, host: SimHost, prng: Prng) {
    this.options = drawOptions(prng);
    this.disk = new SimDisk(prng.fork('disk'));
    // Each operation takes an event, so that a killed process makes no further progress.
    this.disk.before = ({ kind }) =>
      world.passed(kind === 'datasync' ? prng.next() * SYNC_MS_MAX : 0.01, { host, source: 'disk' });
  }

  async start(
    deps: Required<Pick<JournalDeps, 'clock' | 'meta' | 'prng'>> & Pick<JournalDeps, 'logger'>,
  ): Promise<RunningJournal> {
    const { firstOffset } = await readRestoreRecord(deps.meta);
    return await startJournal({ ...this.options, firstOffset }, { ...deps, disk: this.disk });
  }

  onProcessEnded(how: 'process' | 'power'): void {
    if (how === 'power') this.disk.crash();
    else this.disk.kill();
  }
}
