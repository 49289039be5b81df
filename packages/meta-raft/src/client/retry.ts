import { Backoff } from '@robustmq/stdx/backoff';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import { MetaError } from '../errors.js';

/** Retry delays: long enough to avoid overload, short enough to retry promptly after an election. */
const RETRY_BACKOFF = { firstMs: 20, longestMs: 500 };

export interface RetryOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  /** No attempt starts after this timeout. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly isRetryable: (error: MetaError) => boolean;
}

export interface Attempt {
  /** The number of earlier attempts that may have been applied. */
  readonly ambiguous: number;
  /** Milliseconds until the call's deadline. */
  readonly remainingMs: number;
}

/**
 * Retries `call` until it succeeds, fails permanently, times out or is aborted, and throws the last error. If any
 * attempt may have been applied, the error has `next: 'unknown'`, even if a later attempt was rejected.
 */
export async function retrying<T>(options: RetryOptions, call: (attempt: Attempt) => Promise<T>): Promise<T> {
  const { clock, signal } = options;
  const deadlineMs = clock.now() + options.timeoutMs;
  const backoff = new Backoff(RETRY_BACKOFF, options.prng);
  let ambiguousError: MetaError | undefined;
  for (let ambiguous = 0; ; ) {
    signal?.throwIfAborted();
    try {
      return await call({ ambiguous, remainingMs: Math.max(1, deadlineMs - clock.now()) });
    } catch (error) {
      if (!(error instanceof MetaError) || signal?.aborted) throw error;
      if (error.next === 'unknown') {
        ambiguousError = error;
        ambiguous++;
      }
      const delayMs = backoff.nextDelayMs();
      if (!options.isRetryable(error) || clock.now() + delayMs >= deadlineMs) throw outcome(error, ambiguousError);
      await pause(clock, delayMs, signal);
    }
  }
}

function outcome(last: MetaError, ambiguousError: MetaError | undefined): MetaError {
  // If the request is invalid, the failure is definite. Earlier attempts do not matter.
  if (!ambiguousError || last.next === 'unknown' || last.next === 'never') return last;
  return new MetaError(last.code, last.message, { next: 'unknown', cause: last.cause ?? ambiguousError });
}
