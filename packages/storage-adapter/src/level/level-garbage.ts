// Selects the key ranges that are worth a compaction. Pure.

import type { KeyRange } from './level-keys.js';

export interface Extent extends KeyRange {
  readonly garbageBytes: number;
  readonly liveBytes: number;
}

/** The least garbage that is worth a compaction, and the most live bytes that it may rewrite per byte of garbage. */
export interface GarbageLimits {
  readonly bytesMin: number;
  readonly liveRatioMax: number;
}

/**
 * Joins adjacent extents, so that the garbage of many small shards adds up. An extent joins the previous run if its own
 * garbage pays for the live records in between. The extents must be ascending and without gaps.
 */
export function worthwhileRuns(extents: readonly Extent[], { bytesMin, liveRatioMax }: GarbageLimits): Extent[] {
  const runs: Extent[] = [];
  let skippedBytes = 0;
  for (const extent of extents) {
    const { lt, garbageBytes, liveBytes } = extent;
    const spareBytes = garbageBytes * liveRatioMax - liveBytes;
    if (garbageBytes <= 0 || spareBytes < 0) {
      skippedBytes += liveBytes;
      continue;
    }
    const run = skippedBytes <= spareBytes ? runs.pop() : undefined;
    runs.push(
      run
        ? {
            gte: run.gte,
            lt,
            garbageBytes: run.garbageBytes + garbageBytes,
            liveBytes: run.liveBytes + skippedBytes + liveBytes,
          }
        : extent,
    );
    skippedBytes = 0;
  }
  return runs.filter(({ garbageBytes }) => garbageBytes >= bytesMin);
}
