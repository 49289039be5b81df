// A restore or a recovery continues each journal shard far above its old end, so that no offset is reused.

/**
 * The size of the gap after a recovery (journal-engine/src/lost-nodes). That of a restore is larger. Both are smaller if
 * the original was itself restored within the last 72 minutes.
 */
const GAP_OFFSETS = 2 ** 32;

/** Returns whether a restore or a recovery may have happened between two offsets of a shard. */
export function spansGap(from: number, to: number): boolean {
  return to - from >= GAP_OFFSETS;
}

/** Returns a function that formats the progress after each page as `3 of 10`. The total is unknown across a gap. */
export function scanProgress(start: number, end: number): (records: number, next: number) => string {
  let count = 0;
  return (records, next) => {
    count += records;
    return spansGap(start, end) ? String(count) : `${Math.min(next, end) - start} of ${end - start}`;
  };
}
