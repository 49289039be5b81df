// The error of a write that may have taken effect, although its last attempt or step has definitely failed.

import { CodedError } from './coded-error.js';

const LAST_FAILURE = Symbol.for('robustmq.lastFailure');
const CAUSES_MAX = 8;

/**
 * Returns a copy with the same class and code, and `next: 'unknown'`. The original stays as it is, because it may also
 * reject calls that had no effect.
 */
export function withUnknownOutcome<Thrown>(error: Thrown, message?: string): Thrown {
  if (!(error instanceof CodedError) || error.next === 'unknown') return error;
  const text = message ?? `${error.message.replace(/\.$/, '')}; the write may have taken effect`;
  const copy = Object.assign(new Error(text, { cause: error.cause ?? error }), error, { next: 'unknown' });
  Object.defineProperty(copy, LAST_FAILURE, { value: error });
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
}

/** The rejection handler for a step that follows a successful write of the same call. */
export function failedHalfway(error: unknown): never {
  throw withUnknownOutcome(error);
}

/** Keeps an unknown outcome that the translation into another package's error has dropped. */
export function withOutcomeOfCause<Thrown>(error: Thrown): Thrown {
  let cause: unknown = error;
  for (let depth = 0; depth < CAUSES_MAX && cause instanceof CodedError; depth++, cause = cause.cause)
    if (cause.next === 'unknown') return withUnknownOutcome(error);
  return error;
}

/** Undoes withUnknownOutcome(). The `next` of the result tells whether the obstacle can pass. */
export function lastFailureOf<Thrown>(error: Thrown): Thrown {
  return Object(error)[LAST_FAILURE] ?? error;
}
