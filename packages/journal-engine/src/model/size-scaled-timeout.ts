// Scales the timeouts for other nodes with the amount of data that their disks must write or read. Pure.

import { assert } from '@robustmq/stdx/assert';
import { STORAGE_LIMITS } from '@robustmq/storage-adapter';

/**
 * The lowest tolerated throughput of a disk, 2 MiB/s, because a disk reports no progress. A network may be slower: its
 * progress starts the timeout again, unless the peer runs a release that does not report it.
 */
const SLOWEST_BYTES_PER_MS = 2_097;

/** Returns the base timeout `ms` plus the transfer time for `bytes`, which is capped at the maximum record size. */
export function timeoutFor(ms: number, bytes: number): number {
  assert(ms >= 0 && bytes >= 0, 'the timeout and the size are not negative');
  return ms + Math.min(bytes, STORAGE_LIMITS.recordBytesMax) / SLOWEST_BYTES_PER_MS;
}
