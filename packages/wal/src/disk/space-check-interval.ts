import { MiB } from '@robustmq/stdx/byte-size';

/** An upper bound on how fast a disk can fill. */
const FILLED_PER_MS = 8 * MiB;
/**
 * The longest delay between checks. Files can also grow instantly (fallocate), and a writer may then hit the full disk
 * before the next check.
 */
const LONGEST_MS = 2_000;

/**
 * Returns the delay until the next free-space check, at least `shortestMs`. A check can block the node for up to a
 * millisecond. The next check is therefore delayed until the disk could have filled up to the reserve.
 */
export function nextSpaceLookMs(
  disk: { readonly freeBytes: number; readonly reserveBytes: number },
  shortestMs: number,
): number {
  return Math.max(shortestMs, Math.min((disk.freeBytes - disk.reserveBytes) / FILLED_PER_MS, LONGEST_MS));
}
