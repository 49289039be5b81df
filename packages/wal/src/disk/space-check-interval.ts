import { MiB } from '@robustmq/stdx/byte-size';

/** An upper bound on how fast a disk can fill. */
const FILLED_PER_MS = 8 * MiB;
/** Files can also grow without writes (fallocate). A writer then hits the full disk before the next check. */
const LONGEST_MS = 2_000;

/**
 * Returns the delay until the next free-space check, at least `shortestMs`. A check can block the node for up to a
 * millisecond, so none runs before the reserve could be reached.
 */
export function nextSpaceLookMs(
  disk: { readonly freeBytes: number; readonly reserveBytes: number },
  shortestMs: number,
): number {
  return Math.max(shortestMs, Math.min((disk.freeBytes - disk.reserveBytes) / FILLED_PER_MS, LONGEST_MS));
}
