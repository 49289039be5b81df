import { MetaError } from '@robustmq/meta-raft/client';
import { RollbackError } from '@robustmq/storage-adapter/external';

/** Explains a restart that is caused by a rollback of storage or metadata; undefined for any other cause. */
export function describeRollback(error: unknown): string | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause)
    if (cause instanceof RollbackError || (cause instanceof MetaError && cause.code === 'FUTURE_REVISION'))
      return `${cause.message}. The broker restarts, and its clients must reconnect`;
  return undefined;
}
