// Bounds a SUBACK's wait for the confirmations of peers and for the cursors of share groups and replays.

import type { Clock } from '@robustmq/stdx/clock';

/** Long enough to replace an unreachable broker or journal writer. */
export const SUBACK_MS_MAX = 25_000;

/** Waits for the steps that a SUBACK depends on. Rejects if a step fails, or on timeout. */
export function withSubackTimeout(clock: Clock, steps: readonly Promise<void>[]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(SUBACK_MS_MAX, () =>
      reject(new Error(`storage or another broker has not confirmed it within ${SUBACK_MS_MAX / 1000} s`)),
    );
    Promise.all(steps)
      .then(resolve, reject)
      .finally(() => timer.cancel());
  });
}
