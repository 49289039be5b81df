import type { Clock } from '@robustmq/stdx/clock';

const LATE_MS = 1_000;

/**
 * Returns whether a timer fired so late that the process must have been paused. `dueMs` is its due time on the
 * monotonic clock. I/O that completed during the pause is processed only after the timers.
 */
export function isLate(clock: Clock, dueMs: number): boolean {
  return clock.now() - dueMs > LATE_MS;
}
