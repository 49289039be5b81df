import { MetaError } from '@robustmq/meta-raft/client';
import { RuntimeError } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import type { Logger } from '@robustmq/stdx/logger';
import { retry } from '@robustmq/stdx/retry';
import { StorageError } from '@robustmq/storage-adapter';

const RETRY_DELAY_MS = 500;

export type OnProgress = (text: string | undefined) => void;

export interface WaitingNode {
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  /** Receives a description of what startup is waiting for. */
  readonly steps: { note(waiting: string): void };
}

interface Operation<Result> {
  readonly signal: AbortSignal;
  readonly open: () => Promise<Result>;
  /** Default: isRetryable(). */
  readonly mayRetry?: (error: unknown) => boolean;
}

/**
 * Retries the operation `open` while a dependency is unavailable, until the signal aborts. The operation must be
 * idempotent. `what` names the dependency in the log, such as `the metadata`.
 */
export async function retryUntilReady<Result>(
  { clock, log, steps }: WaitingNode,
  what: string,
  { signal, open, mayRetry = isRetryable }: Operation<Result>,
): Promise<Result> {
  let logged = '';
  const onRetry = (error: unknown): void => {
    const waiting = `waiting for ${what}: ${errorMessage(error)}`;
    if (waiting !== logged) log.warn(waiting);
    steps.note(waiting);
    logged = waiting;
  };
  return await retry(open, { clock, delays: RETRY_DELAY_MS, isRetryable: mayRetry, onRetry, signal });
}

/**
 * Like retryUntilReady(), for an operation that reports its progress. A retry repeats work, so its reports do not reset
 * the step's deadline, which would otherwise never pass.
 */
export function retryRecovery<Result>(
  node: WaitingNode & { readonly steps: Record<'note' | 'progress', OnProgress> },
  what: string,
  { open, ...others }: Omit<Operation<Result>, 'open'> & { readonly open: (onProgress: OnProgress) => Promise<Result> },
): Promise<Result> {
  const { steps } = node;
  let attempts = 0;
  return retryUntilReady(node, what, { ...others, open: () => open(attempts++ === 0 ? steps.progress : steps.note) });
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

/**
 * Whether a start has failed because the metadata or a storage is unavailable, as on a busy machine or in an election.
 * The outcome of its last write may be unknown, because the writes of a start are idempotent. A failed disk is not
 * transient.
 */
export function isTransient(error: unknown): boolean {
  const cause = storeErrorIn(error);
  if (cause instanceof StorageError && cause.code === 'FAILED') return false;
  return cause !== undefined && lastFailureOf(cause).next !== 'never';
}

/** Returns the outermost error of the metadata or of a storage among the causes. */
export function storeErrorIn(error: unknown): CodedError | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof MetaError || cause instanceof StorageError) return cause;
    if (cause instanceof RuntimeError && cause.code === 'META_SILENT') return cause;
    if (cause instanceof CodedError && cause.code === 'UNAVAILABLE') return storeErrorIn(cause.cause) ?? cause;
  }
  return undefined;
}
