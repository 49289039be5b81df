import { StorageError } from '@robustmq/storage-adapter';

/**
 * Converts CLOSED to UNAVAILABLE. To a remote client, closed storage means that the node is shutting down and the call
 * can be retried.
 */
export function closedToUnavailable(error: unknown): unknown {
  if (!(error instanceof StorageError) || error.code !== 'CLOSED') return error;
  return new StorageError('UNAVAILABLE', 'the journal of this node is stopping', { cause: error });
}
