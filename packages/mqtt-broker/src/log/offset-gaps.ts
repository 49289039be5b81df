// A restore or a recovery continues each journal shard far above its old end, so that no offset is reused.

/** The minimum size of such a gap (journal-engine/src/lost-nodes/node-loss-plan.ts). */
const GAP_OFFSETS = 2 ** 32;

/** Returns whether a restore or a recovery may have happened between two offsets of a shard. */
export function spansGap(from: number, to: number): boolean {
  return to - from >= GAP_OFFSETS;
}

/** Formats the progress of a scan as `3 of 10`, without the offsets in gaps. */
export function scanProgress(start: number, next: number, end: number): string {
  const total = (end - start) % GAP_OFFSETS;
  return `${Math.min((next - start) % GAP_OFFSETS, total)} of ${total}`;
}
