// Polling for tests. A wait that fails names its condition, and ends before the test runner's timeout would.

import { systemClock } from '../clock.js';
import { nextTurn, pause } from '../pause.js';

export interface Polling {
  /** Runs between two checks, such as a step of a manual clock. Default: an iteration of the event loop. */
  readonly step?: () => unknown;
  /** The real time between two checks, instead of `step`. Use it to wait for another process. */
  readonly intervalMs?: number;
  /** In real time. Default 30,000, which leaves room for a busy machine. */
  readonly timeoutMs?: number;
}

const DEFAULT_TIMEOUT_MS = 30_000;

/** Repeats the condition until it is truthy. After the timeout, it throws an error with the condition's source text. */
export async function until(holds: () => unknown, polling?: Polling): Promise<void> {
  const retryOrThrow = startPolling(polling);
  while (!(await holds())) await retryOrThrow(() => new Error(`this never held: ${holds}`));
}

/** Repeats the assertions until they hold. After the timeout, it throws their last failure. */
export async function eventually<Result>(
  assertions: () => Result | Promise<Result>,
  polling?: Polling,
): Promise<Result> {
  const retryOrThrow = startPolling(polling);
  for (;;) {
    try {
      return await assertions();
    } catch (failure) {
      await retryOrThrow(() => failure);
    }
  }
}

/** Returns a function that waits for the next check, or throws the failure once the timeout has passed. */
function startPolling({ step, intervalMs, timeoutMs = DEFAULT_TIMEOUT_MS }: Polling = {}) {
  const deadlineMs = systemClock.now() + timeoutMs;
  return async (failure: () => unknown): Promise<void> => {
    if (systemClock.now() >= deadlineMs) throw failure();
    if (step) await step();
    else await (intervalMs ? pause(systemClock, intervalMs) : nextTurn(systemClock));
  };
}
