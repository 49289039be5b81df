import { KiB } from '@robustmq/stdx/byte-size';
import type { Prng } from '@robustmq/stdx/prng';
import type { JournalOptions } from '../../model/options.js';

/**
 * Returns random options with small limits, so that rolls, checkpoints, dropped followers and rejections happen within
 * seconds.
 */
export function randomOptions(prng: Prng, replicationFactor: number): Omit<JournalOptions, 'directory' | 'nodeId'> {
  return {
    clusterName: 'simulated',
    replicationFactor,
    segmentBytes: prng.pick([700, 2_000, 10_000, 100_000]),
    compactSegmentBytes: prng.pick([1 * KiB, 4 * KiB]),
    compactSegmentAgeMs: 1_000,
    retentionIntervalMs: prng.pick([300, 1_000]),
    batchBytes: 512,
    indexIntervalBytes: 128,
    tailCacheBytes: prng.pick([0, 2_000, 100_000]),
    flushBytes: prng.pick([1, 2_000, 100_000]),
    flushIntervalMs: 500,
    checkpointBytes: prng.pick([3_000, 20_000]),
    checkpointIntervalMs: 1_000,
    walFileBytes: 8 * KiB,
    diskReserveBytes: 0,
    openFilesMax: 16,
    inflightBytesMax: prng.pick([2 * KiB, 64 * KiB]),
    replicaBytesMax: prng.pick([2 * KiB, 64 * KiB]),
    followerBytesMax: prng.pick([2 * KiB, 64 * KiB]),
    offsetCommitIntervalMs: 100, // as in the server
    followerTimeoutMs: prng.pick([200, 1_000]),
    degradedMs: prng.pick([500, 3_000]),
    followerCheckIntervalMs: 100,
    closeGraceMs: 50,
    livenessMs: prng.pick([400, 1_000]),
    requestTimeoutMs: 300,
    takeOverRetryMs: 50,
    auditIntervalMs: 500,
    repairGraceMs: prng.pick([300, 5_000]),
    rebalanceDelayMs: prng.pick([300, 3_000]),
    repairBytesPerSecond: 1024 * KiB,
  };
}

/** Returns random tiering options that upload young segments and retain little on disk. */
export function randomTierOptions(prng: Prng): Partial<JournalOptions> {
  return {
    tierAfterMs: prng.pick([0, 0, 1_000]),
    tierKeepLocalBytes: prng.pick([0, 0, 3_000, 30_000]),
    tierKeepShardBytes: 0,
    isTierExclusive: true,
    tierIntervalMs: prng.pick([50, 300]),
    tierPartBytes: prng.pick([150, 1_000, 100_000]),
    tierCacheBytes: prng.pick([0, 10_000_000]),
  };
}
