// Chooses the offset at which a shard continues after a restore, or after a segment whose end is unknown. Pure.
//
// A restore cannot know what the original cluster, or an earlier restore, has appended since the backup. So it derives
// the offset from the clock, which advances faster than any shard: the offset is the Unix time in microseconds.

/** The usual size of a hole. It far exceeds the offset span of any segment. */
export const OFFSETS_OF_SEGMENT_MAX = 2 ** 32;
/** Still exceeds that span: a record takes at least 12 bytes, and a segment at most 4 GiB. Six minutes of the clock. */
const HOLE_OFFSETS_MIN = 360_000_000;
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

/**
 * Returns the end of the hole that replaces the unknown records from `base`. In a recently restored shard, it stops at
 * the clock if that is safe, because the next restore would reuse the offsets beyond it.
 */
export function endOfHole(base: number, nowMs: number): number {
  return Math.min(base + OFFSETS_OF_SEGMENT_MAX, Math.max(base + HOLE_OFFSETS_MIN, firstOffsetAt(nowMs)));
}
