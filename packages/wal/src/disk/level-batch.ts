// Writes an atomic batch to a LevelDB, under the lease of its directory.

import { KiB } from '@robustmq/stdx/byte-size';
import { guardWrite } from './lease.js';

const LARGE_VALUE_BYTES = 16 * KiB;

export type BatchOperation<Key> =
  | { readonly type: 'put'; readonly key: Key; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Key };

interface BatchTarget<Key> {
  readonly location: string;
  batch(operations: BatchOperation<Key>[], options: { sync: boolean }): Promise<void>;
  batch(): {
    put(key: Key, value: Buffer): unknown;
    del(key: Key): unknown;
    write(options: { sync: boolean }): Promise<void>;
  };
}

/**
 * Uses the chained batch, because the array form copies its options into each operation, which makes it ten times
 * slower on Node 20. Large values are the exception: only a garbage collection frees the native copy of a chained
 * batch, and V8 does not know its size. Errors: those of LevelDB and guardWrite().
 */
export function writeLevelBatch<Key>(
  level: BatchTarget<Key>,
  operations: readonly BatchOperation<Key>[],
  sync: boolean,
): Promise<void> {
  const bytes = operations.reduce((sum, one) => sum + (one.type === 'put' ? one.value.length : 0), 0);
  return guardWrite(level.location, async () => {
    if (bytes > operations.length * LARGE_VALUE_BYTES) return await level.batch([...operations], { sync });
    const batch = level.batch();
    for (const one of operations) {
      if (one.type === 'put') batch.put(one.key, one.value);
      else batch.del(one.key);
    }
    await batch.write({ sync });
  });
}
