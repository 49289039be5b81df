import type { Clock } from './clock.js';
import { pause } from './pause.js';

export interface RetryOptions {
  readonly clock: Clock;
  /** A constant delay in milliseconds, or a `Backoff`. */
  readonly delays: number | { nextDelayMs(): number };
  /** Called after each failure to decide whether to retry. */
  readonly isRetryable: (error: unknown) => boolean;
  /** Called before the delay that precedes a retry. */
  readonly onRetry?: (error: unknown) => void;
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
  const { clock, delays, isRetryable, onRetry, deadlineMs = Number.POSITIVE_INFINITY, signal } = options;
  for (;;) {
    signal?.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      if (signal?.aborted || !isRetryable(error)) throw error;
      const delayMs = typeof delays === 'number' ? delays : delays.nextDelayMs();
      if (clock.now() + delayMs >= deadlineMs) throw error;
      onRetry?.(error);
      await pause(clock, delayMs, signal);
    }
  }
}

/** Retries after any error, for work that must not be given up. Resolves with undefined if the signal ends it. */
export async function retryUntilAborted<Result>(
  attempt: () => Promise<Result>,
  options: Pick<RetryOptions, 'clock' | 'delays' | 'onRetry'> & { readonly signal: AbortSignal },
): Promise<Result | undefined> {
  try {
    return await retry(attempt, { ...options, isRetryable: () => true });
  } catch (error) {
    if (options.signal.aborted) return undefined;
    // Every failure of an attempt is retried, so this never rejects unless a callback has a bug.
    throw error;
  }
}
