// Collects dead payload buffers near the memory limit. V8 ignores that limit: it starts to mark after 64 MiB of new
// buffers, and as much again can arrive before it has finished.

import { getHeapStatistics } from 'node:v8';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { type ProcessMemory, processMemory } from './memory-monitor.js';

/** With more free memory than this, V8 collects early enough. */
const AMPLE_FREE_BYTES = 192 * MiB;
/**
 * The fraction of the limit that is kept for socket buffers. Collections are costly, so they are forced only when less
 * than this is free.
 */
const RESERVED_SHARE = 0.3;
/** A collection is not worthwhile until the buffers have grown by this much. */
const GROWTH_BYTES_MIN = 16 * MiB;
/** No collection is forced in a larger heap, because it pauses the process for about 1 ms per MiB. */
const HEAP_BYTES_MAX = 128 * MiB;
/** After the buffers have grown by GROWTH_BYTES_MIN, their size is checked `count` times at this interval. */
const POLL = { intervalMs: 10, count: 100 };

export interface BufferMemory extends Omit<ProcessMemory, 'usage' | 'requestCollection'> {
  /** The size of all buffers, including unreachable ones that are not collected yet. */
  bufferBytes(): number;
}

const bufferMemory = (): BufferMemory => ({
  ...processMemory(),
  bufferBytes: () => getHeapStatistics().external_memory,
});

export function collectBuffersNearLimit(clock: Clock, signal: AbortSignal, memory = bufferMemory()): void {
  let lowestBytes = memory.bufferBytes();
  let pollsLeft = 0;
  const poll = (): void => {
    if (signal.aborted) return;
    check();
    if (--pollsLeft > 0) clock.setTimer(POLL.intervalMs, poll);
  };
  const check = (): void => {
    const bytes = memory.bufferBytes();
    lowestBytes = Math.min(lowestBytes, bytes); // buffers are freed some time after a collection
    if (bytes - lowestBytes < GROWTH_BYTES_MIN) return;
    const freeBytes = memory.limitBytes - memory.residentBytes();
    if (freeBytes > AMPLE_FREE_BYTES || memory.heap().usedBytes > HEAP_BYTES_MAX) return;
    const isDue = freeBytes < Math.min(memory.limitBytes * RESERVED_SHARE, AMPLE_FREE_BYTES / 2);
    if (pollsLeft === 0) clock.setTimer(POLL.intervalMs, poll);
    if (pollsLeft === 0 || isDue) pollsLeft = POLL.count;
    if (!isDue) return;
    lowestBytes = bytes;
    memory.forceCollection();
  };
  memory.onCollected(check, signal);
}
