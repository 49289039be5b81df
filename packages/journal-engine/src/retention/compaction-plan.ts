// Selects the closed segments of a compacted shard to merge. Pure.
//
// Invariants:
//   - A segment is merged again only when all newer segments together reach half its size. This keeps the segment count
//     low and bounds write amplification.
//   - A segment that has been idle for a long time is merged with all earlier ones, so that eventually each key appears
//     once. A tombstone is dropped only in such a merge, together with the records that it deletes.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';

export interface CompactableSegment {
  readonly bytes: number;
  readonly generation: number;
  readonly lastTimestampMs: number;
  readonly oldestTombstoneMs: number | undefined;
}

export interface CompactionTimes {
  readonly nowMs: number;
  /** How long a tombstone is retained. */
  readonly tombstoneMs: number;
}

export interface CompactionRun {
  readonly from: number;
  /** The index after the last segment of the run. */
  readonly to: number;
}

/** The ratio of newer to older bytes at which an older segment joins a run. Same as Kafka's default dirty ratio. */
const DIRTY_RATIO_MIN = 0.5;
/**
 * The idle time before a full merge, as a multiple of the tombstone retention. The factor exceeds 1 so that a shard
 * with frequent deletions is not rewritten all the time.
 */
const IDLE_FACTOR = 1.5;

/** Returns the next run of segments to compact, or undefined if none is worthwhile. */
export function compactionRun(
  segments: readonly CompactableSegment[],
  { nowMs, tombstoneMs }: CompactionTimes,
): CompactionRun | undefined {
  assert(tombstoneMs >= 0, 'the tombstone retention is not negative');
  const idleBeforeMs = nowMs - tombstoneMs * IDLE_FACTOR;
  const lastIdle = segments.findLastIndex(
    ({ lastTimestampMs, oldestTombstoneMs = nowMs }, at) =>
      oldestTombstoneMs < idleBeforeMs || (at > 0 && lastTimestampMs < idleBeforeMs),
  );
  if (lastIdle >= 0) return { from: 0, to: lastIdle + 1 };
  return newestRun(segments);
}

/**
 * Returns the run of newest segments. Going back in time, the run ends before the first segment that is more than twice
 * as large as all newer segments together.
 */
function newestRun(segments: readonly CompactableSegment[]): CompactionRun | undefined {
  let from = segments.length;
  for (let newer = 0; from > 0; from--) {
    const { bytes } = at(segments, from - 1);
    if (from < segments.length && newer < bytes * DIRTY_RATIO_MIN) break;
    newer += bytes;
  }
  const isNew = from === 0 && segments[0]?.generation === 0;
  return segments.length - from > 1 || isNew ? { from, to: segments.length } : undefined;
}
