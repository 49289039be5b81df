import { MetaError } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import type { Logger } from '@robustmq/stdx/logger';
import { retry } from '@robustmq/stdx/retry';

const RETRY_DELAY_MS = 500;

export interface WaitingNode {
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  /** Receives a description of what startup is waiting for. */
  readonly steps: { note(waiting: string): void };
}

/**
 * Retries the operation `open` while a dependency is unavailable, until the signal aborts. The operation must be
 * idempotent. `what` names the dependency in the log, such as `the metadata`.
 */
export async function retryUntilReady<Result>(
  { clock, log, steps }: WaitingNode,
  what: string,
  { signal, open }: { readonly signal: AbortSignal; readonly open: () => Promise<Result> },
): Promise<Result> {
  let logged = '';
  const onRetry = (error: unknown): void => {
    const waiting = `waiting for ${what}: ${errorMessage(error)}`;
    if (waiting !== logged) log.warn(waiting);
    steps.note(waiting);
    logged = waiting;
  };
  return await retry(open, { clock, delays: RETRY_DELAY_MS, isRetryable, onRetry, signal });
}

/**
 * Whether an error is retryable. A storage error with an `unknown` outcome is not. A metadata error with that outcome
 * is, because it means that the leader has changed.
 */
export function isRetryable(error: unknown): boolean {
  return error instanceof MetaError
    ? lastFailureOf(error).next !== 'never'
    : error instanceof CodedError && lastFailureOf(error).next === 'later';
}
