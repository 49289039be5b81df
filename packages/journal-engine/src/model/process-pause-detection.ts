import type { Clock } from '@robustmq/stdx/clock';

const LATE_MS = 1_000;

/**
 * Returns whether a timer due at `dueMs` (monotonic clock) fired so late that the process must have been paused. I/O
 * that completed during the pause is processed only after the timers.
 */
export function isLate(clock: Clock, dueMs: number): boolean {
  return clock.now() - dueMs > LATE_MS;
}
