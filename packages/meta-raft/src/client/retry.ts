import { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { lastFailureOf, withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import type { Prng } from '@robustmq/stdx/prng';
import { retry } from '@robustmq/stdx/retry';
import { MetaError } from '../errors.js';

/** Retry delays: long enough to avoid overload, short enough to retry promptly after an election. */
const RETRY_BACKOFF = { firstMs: 20, longestMs: 500 };
/** The delay before a call that waits through outages starts again. */
export const OUTAGE_RETRY_MS = 250;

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
  const delays = new Backoff(RETRY_BACKOFF, options.prng);
  let ambiguousError: MetaError | undefined;
  let ambiguous = 0;
  const attempt = () => call({ ambiguous, remainingMs: Math.max(1, deadlineMs - clock.now()) });
  const isRetryable = (error: unknown): boolean => {
    if (!(error instanceof MetaError)) return false;
    if (error.next === 'unknown') {
      ambiguousError = error;
      ambiguous++;
    }
    return options.isRetryable(error);
  };
  try {
    return await keepProcessAliveFor(clock, retry(attempt, { clock, delays, isRetryable, deadlineMs, signal }));
  } catch (error) {
    throw error instanceof MetaError && !signal?.aborted ? outcome(error, ambiguousError) : error;
  }
}

function outcome(last: MetaError, ambiguousError: MetaError | undefined): MetaError {
  // If the request is invalid, the failure is definite. Earlier attempts do not matter.
  if (!ambiguousError || last.next === 'unknown' || last.next === 'never') return last;
  return new MetaError(last.code, withoutDenial(last), { next: 'unknown', cause: last.cause ?? ambiguousError });
}

const withoutDenial = ({ message }: MetaError): string =>
  message.replace(/[;.] nothing was (done|changed)/gi, '; an earlier attempt may have taken effect');

/** Whether the call was turned away for good before the state saw it, which says nothing about earlier attempts. */
export const isTurnedAway = ({ code }: MetaError): boolean =>
  ['CLOSED', 'REMOVED', 'UNAUTHENTICATED', 'WRONG_CLUSTER', 'NOT_SUPPORTED'].includes(code);

/** Returns the error that ends a write, one of whose attempts may have been applied. */
export function afterAmbiguousWrite(error: unknown): unknown {
  return error instanceof MetaError && isTurnedAway(error) ? withUnknownOutcome(error) : error;
}

/** Whether starting again with a fresh read may succeed. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof MetaError) || error.code === 'FAILED') return false;
  return lastFailureOf(error).next !== 'never' || error.code === 'COMPACTED' || error.code === 'LEASE_NOT_FOUND';
}
