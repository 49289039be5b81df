// Chooses the offset at which a restored shard continues. Pure.
//
// A restore cannot know what the original cluster, or an earlier restore, has appended since the backup. So it derives
// the offset from the clock, which advances faster than any shard: the offset is the Unix time in microseconds.

import { OFFSETS_OF_SEGMENT_MAX } from './node-loss-plan.js';

const OFFSETS_PER_MS = 1000;

/** Returns an offset that no shard has reached at this time. It stays below 2^53 until the year 2255. */
export function firstOffsetAt(timeMs: number): number {
  return Math.floor(timeMs) * OFFSETS_PER_MS;
}

/**
 * `end` is the shard's end at `backupMs`. A shard that was not behind the clock then, because of a recent recovery or
 * a wrong clock, keeps its lead. A later restore of one backup always gets a higher offset.
 */
export function restoredOffset(
  end: number,
  { backupMs, nowMs }: { readonly backupMs: number; readonly nowMs: number },
): number {
  const byClock = firstOffsetAt(Math.max(backupMs, nowMs));
  const lead = end - firstOffsetAt(backupMs);
  return lead < 0 ? byClock : byClock + lead + OFFSETS_OF_SEGMENT_MAX;
}
