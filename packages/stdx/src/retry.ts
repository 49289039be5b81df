import type { Clock } from './clock.js';
import { pause } from './pause.js';

export interface RetryOptions {
  readonly clock: Clock;
  /** The source of retry delays: a `Backoff`, or an object that returns a constant. */
  readonly delays: { nextDelayMs(): number };
  /** Called after each failure to decide whether to retry. May also count or log the failure. */
  readonly isRetryable: (error: unknown) => boolean;
  /** The monotonic time from which no further attempt starts. */
  readonly deadlineMs?: number;
  /** No further attempt starts once this signal is aborted. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Calls `attempt` until it succeeds. Rejects with the last error if that error is not retryable, or if the deadline
 * leaves no time for another attempt. If the signal aborts before an attempt, rejects with the signal's reason.
 */
export async function retry<Result>(attempt: () => Promise<Result>, options: RetryOptions): Promise<Result> {
  const { clock, delays, isRetryable, deadlineMs = Number.POSITIVE_INFINITY, signal } = options;
  for (;;) {
    signal?.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      if (signal?.aborted || !isRetryable(error)) throw error;
      const delayMs = delays.nextDelayMs();
      if (clock.now() + delayMs >= deadlineMs) throw error;
      await pause(clock, delayMs, signal);
    }
  }
}
