import {
  type Offset,
  type ReadOptions,
  type ShardId,
  type ShardStorage,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import type { DataLossReporter } from './data-loss-reporter.js';

/**
 * Reads a page of a shard and skips permanently lost records, so that they block neither startup nor later messages. If
 * `isLost` is set, the records before `next` are lost. Errors: StorageError.
 */
export async function readRecords(
  { storage, losses }: { readonly storage: ShardStorage; readonly losses: Pick<DataLossReporter, 'messagesLost'> },
  shard: ShardId,
  options: ReadOptions,
): Promise<{ readonly records: readonly StoredRecord[]; readonly next: Offset; readonly isLost?: true }> {
  try {
    return await storage.read(shard, options);
  } catch (error) {
    const next = error instanceof StorageError ? error.resumeOffset : undefined;
    if (next === undefined || next <= options.from) throw error;
    losses.messagesLost({ shard, from: options.from, to: next });
    return { records: [], next: next as Offset, isLost: true }; // an offset in the same shard
  }
}
