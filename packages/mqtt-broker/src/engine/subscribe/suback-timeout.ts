// Bounds a SUBACK's wait for the confirmations of peers and for the cursors of share groups and replays.

import type { Clock } from '@robustmq/stdx/clock';

/**
 * A connection is closed if its SUBSCRIBE or UNSUBSCRIBE has no answer after this time. It is long enough to replace an
 * unreachable broker or journal writer.
 */
export const SUBACK_MS_MAX = 25_000;

export class SubackTimeout extends Error {
  constructor() {
    super(`storage or another broker has not confirmed the subscription within ${SUBACK_MS_MAX / 1000} s`);
  }
}

/** Waits for the steps that a SUBACK depends on. Errors: those of the steps, and SubackTimeout. */
export function withSubackTimeout(clock: Clock, steps: readonly Promise<void>[]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(SUBACK_MS_MAX, () => reject(new SubackTimeout()));
    Promise.all(steps)
      .then(resolve, reject)
      .finally(() => timer.cancel());
  });
}
