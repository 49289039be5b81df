// Detects timers that fire late because the process or machine stalled.
//
// After a stall, all overdue timers fire before any socket is read. Data that clients or peers sent in time may still
// be unread, so a client timeout that fires late is rearmed once.

import type { Clock } from '@robustmq/stdx/clock';

/** A timer that is later than this indicates a stall, which includes a long event-loop iteration. */
const LATE_MS = 500;

/**
 * The grace period after a stall. It is long enough to read all pending packets and to process most of them. A CONNECT
 * may still be waiting for authentication afterwards.
 */
export const READING_MS = 2_000;

/** `dueMs` is on the monotonic clock. */
export function isLate(clock: Clock, dueMs: number): boolean {
  return clock.now() - dueMs > LATE_MS;
}
