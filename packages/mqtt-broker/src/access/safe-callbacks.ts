// Helpers for calling application-supplied callbacks, so that a callback cannot crash the process or hang its caller.

import type { Clock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';

const NETWORK_ERROR_CODES: ReadonlySet<unknown> = new Set([
  'EAI_AGAIN',
  'ECONNABORTED',
  'ECONNREFUSED',
  'ECONNRESET',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'ENETDOWN',
  'ENETUNREACH',
  'ENOTFOUND',
  'EPIPE',
  'ETIMEDOUT',
  // fetch()
  'UND_ERR_BODY_TIMEOUT',
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_SOCKET',
]);
/** PostgreSQL's SQLSTATEs for a lost connection, too many connections, a shutdown and a startup. */
const DATABASE_OUTAGE = /^(0800[01346]|53300|57P0[123])$/;
/** A hook that reads a file for each client gets these for an unknown one. For connect(), they are an outage. */
const FILE_ERROR_CODES: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR', 'EISDIR', 'ENAMETOOLONG', 'EACCES']);
const CAUSES_MAX = 8;

/** Returns whether an error or one of its causes has the type of an outage, so that a retry may succeed. */
export function isOutage(thrown: unknown): boolean {
  for (let error = thrown, depth = 0; error !== undefined && depth <= CAUSES_MAX; depth++) {
    const { name, code, syscall, cause }: Record<string, unknown> = Object(error);
    if (error instanceof CodedError && lastFailureOf(error).next !== 'never') return true;
    if (syscall === 'connect' || (typeof syscall === 'string' && !FILE_ERROR_CODES.has(code))) return true;
    if (NETWORK_ERROR_CODES.has(code) || (typeof code === 'string' && DATABASE_OUTAGE.test(code))) return true;
    if (name === 'TimeoutError' || name === 'AbortError') return true;
    error = cause;
  }
  return false;
}

/** Returns whether `await` would wait for the value, which need not be a native promise. */
export function isThenable(answer: unknown): answer is PromiseLike<unknown> {
  return (
    ((typeof answer === 'object' && answer !== null) || typeof answer === 'function') &&
    typeof Reflect.get(answer, 'then') === 'function'
  );
}

export interface Judgement<Outcome> {
  /** Converts the callback's result to an outcome. If it throws, `failed` is called. */
  readonly read: (answer: unknown) => Outcome;
  /** Returns the outcome for a rejection or a timeout. */
  readonly failed: (error: unknown, isTimeout?: boolean) => Outcome;
}

/** Waits at most `timeoutMs` for a callback's result. Never rejects. */
export function settleWithTimeout<Outcome>(
  answer: PromiseLike<unknown>,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
  { read, failed }: Judgement<Outcome>,
): Promise<Outcome> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(timeoutMs, () => resolve(failed(`no response within ${timeoutMs} ms`, true)));
    const settle = (outcome: Outcome) => {
      timer.cancel();
      resolve(outcome);
    };
    Promise.resolve(answer)
      .then(read)
      .then(settle, (error: unknown) => settle(failed(error)));
  });
}

/** Invokes a callback whose result is not needed. Exceptions and rejections are passed to `failed`. */
export function notify(call: () => unknown, failed: (error: unknown) => void): void {
  try {
    const answer = call();
    if (isThenable(answer)) answer.then(undefined, failed);
  } catch (error) {
    failed(error);
  }
}
