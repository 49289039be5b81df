import { MetaError } from '@robustmq/meta-raft/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';

/** Converts a metadata error to a StorageError: CLAIM_FENCED, INVALID_ARGUMENT or UNAVAILABLE. */
export function toStorageError(cause: unknown): StorageError {
  if (cause instanceof StorageError) return cause;
  if (cause instanceof MetaError && cause.code === 'FENCED')
    return new StorageError('CLAIM_FENCED', `another process has claimed the journal: ${cause.message}`, { cause });
  if (cause instanceof MetaError && (cause.code === 'TOO_LARGE' || cause.code === 'INVALID'))
    return new StorageError('INVALID_ARGUMENT', `the metadata service rejected the data: ${cause.message}`, { cause });
  return new StorageError('UNAVAILABLE', `the metadata service did not respond: ${errorMessage(cause)}; retry`, {
    cause,
  });
}
