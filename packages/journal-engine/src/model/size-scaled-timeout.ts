// Scales the timeouts for other nodes with the amount of data they must write or send. Pure.

import { assert } from '@robustmq/stdx/assert';
import { STORAGE_LIMITS } from '@robustmq/storage-adapter';

/**
 * The lowest tolerated disk or network throughput, 2 MiB/s. At this rate the largest record takes about 30 s, which is
 * the append timeout.
 */
const SLOWEST_BYTES_PER_MS = 2_097;

/** Returns the base timeout `ms` plus the transfer time for `bytes`, which is capped at the maximum record size. */
export function timeoutFor(ms: number, bytes: number): number {
  assert(ms >= 0 && bytes >= 0, 'the timeout and the size are not negative');
  return ms + Math.min(bytes, STORAGE_LIMITS.recordBytesMax) / SLOWEST_BYTES_PER_MS;
}
