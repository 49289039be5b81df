// The limits on state that follow from the node's memory limit. payload-limits.ts has those on payloads in transit, and
// docs/reference/limits.md lists both.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { heapLimitBytes, systemMemoryLimitBytes } from '@robustmq/stdx/process-memory';
import type { OptionsOf, SESSION_OPTIONS } from './option-tables.js';

/** @internal */
export interface MemoryShares {
  /** The memory of retained messages above which no topic is added. Infinite if `retainedBytesMax` is set. */
  readonly retainedBytes: number;
  /** The memory of subscriptions, beyond the first few of each session. Infinite if `subscriptionsNodeMax` is set. */
  readonly subscriptionBytes: number;
  /** The inbound QoS 2 packets that wait for PUBREL, at about 300 bytes each, and twice that during a restart. */
  readonly unreleasedPackets: number;
  readonly offlineIndexBytes: number;
  readonly liveTopicBytes: number;
  /** For the wills that wait for storage, and as much for presence events. */
  readonly unstoredBytes: number;
  /** The cached verdicts of the HTTP authorizer. */
  readonly verdictBytes: number;
  /** The topics behind inbound aliases, beyond the first few of each connection. */
  readonly aliasBytes: number;
}

/** What a node needs for its code, caches and garbage. */
const BASE_BYTES = 256 * MiB;

/** The shares assume a heap of at least half of the memory. Only the server's launcher sizes its heap that way. */
export function embeddedMemoryBytes(): number {
  return Math.min(systemMemoryLimitBytes(), 2 * heapLimitBytes());
}

/** Returns how many sessions fit into such a heap. At 3.4 KiB each, they take less than half of what the code leaves. */
export function clientsWithin(memoryLimitBytes: number): number {
  return Math.max(1000, Math.floor((memoryLimitBytes - 96 * MiB) / (16 * KiB)));
}

/** Each limit stays below the memory alarm, so that reaching it affects only its own kind of request. */
export function memorySharesOf(
  memoryLimitBytes: number,
  { retainedBytesMax, subscriptionsNodeMax }: OptionsOf<typeof SESSION_OPTIONS> = {},
): MemoryShares {
  const share = (divisor: number, most = Number.POSITIVE_INFINITY): number =>
    Math.min(Math.floor(memoryLimitBytes / divisor), most);
  return {
    retainedBytes:
      retainedBytesMax === undefined
        ? Math.max(share(8), (memoryLimitBytes - BASE_BYTES) / 2)
        : Number.POSITIVE_INFINITY,
    subscriptionBytes: subscriptionsNodeMax === undefined ? share(5) : Number.POSITIVE_INFINITY,
    unreleasedPackets: share(2 * KiB),
    offlineIndexBytes: share(32, 64 * MiB),
    liveTopicBytes: share(32, 32 * MiB),
    unstoredBytes: share(16, 64 * MiB),
    verdictBytes: share(16, 128 * MiB),
    aliasBytes: share(16),
  };
}
