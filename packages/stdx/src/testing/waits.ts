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

/** Repeats the assertions until they hold. After the timeout, it throws their last failure. */
export async function eventually<Result>(
  assertions: () => Result | Promise<Result>,
  polling: Polling = {},
): Promise<Result> {
  const { intervalMs, timeoutMs = DEFAULT_TIMEOUT_MS } = polling;
  const step = polling.step ?? (() => (intervalMs ? pause(systemClock, intervalMs) : nextTurn(systemClock)));
  const deadlineMs = systemClock.now() + timeoutMs;
  for (;;) {
    try {
      return await assertions();
    } catch (failure) {
      if (systemClock.now() >= deadlineMs) throw failure;
    }
    await step();
  }
}

/** Repeats the condition until it is truthy. After the timeout, it throws an error with the condition's source text. */
export function until(holds: () => unknown, polling?: Polling): Promise<void> {
  const failure = new Error(`this never held: ${holds}`); // created here, so that its stack leads to the test
  return eventually(async () => {
    if (!(await holds())) throw failure;
  }, polling);
}
