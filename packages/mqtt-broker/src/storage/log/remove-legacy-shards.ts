// Removes retired message shards. Version 0.1.0 spread messages over sixteen shards. Now new messages go only to the
// first shard, unless more shards are configured. Startup removes the other shards once they are fully consumed.
//
//   - A non-empty shard keeps all lower shards in place, because stored session state refers to shards by number.
//   - Shards are checked and removed in parallel, because no client is served meanwhile. A crash may leave any of them
//     behind, and the next startup removes those.
//   - Streams and storage rules use the shard numbers that follow. If a stream or storage rule already has a number, no
//     shard is removed. New streams and rules get their numbers once all retired shards are gone.

import { assert } from '@robustmq/stdx/assert';
import { type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';

/** Coordinates the shard count between brokers that share the shards. */
export interface SpreadAgreement {
  /** Returns the number of shards to retain. `needed` counts the shards up to the last non-empty one. */
  agreeOnSpread(existing: number, needed: number): Promise<number>;
}

export interface SpreadShards {
  /** The shard name without its number. */
  readonly prefix: string;
  /** The result of countSpread(). */
  readonly existing: number;
  /** Number of shards that receive new messages. */
  readonly written: number;
}

/** Returns the highest shard number plus one. A crash may have left gaps. Errors: StorageError. */
export async function countSpread(storage: ShardStorage, prefix: string): Promise<number> {
  const numbers = (await storage.listShards(prefix)).map((shard) => Number(shard.slice(prefix.length)));
  return Math.max(-1, ...numbers) + 1;
}

/** Removes shards that no session needs any more. Returns the number of remaining shards. Errors: StorageError. */
export async function removeRetired(
  { prefix, existing, written }: SpreadShards,
  { storage, agreement }: { readonly storage: ShardStorage; readonly agreement?: SpreadAgreement | undefined },
): Promise<number> {
  assert(written > 0 && written <= existing, 'written shards must exist');
  const idOf = (shard: number) => `${prefix}${shard}` as ShardId; // was listed
  const from = (first: number) => Array.from({ length: existing - first }, (_, n) => first + n);
  const holds = await Promise.all(from(written).map(async (shard) => !(await isEmpty(storage, idOf(shard)))));
  const needed = written + holds.lastIndexOf(true) + 1;
  const left = (await agreement?.agreeOnSpread(existing, needed)) ?? needed;
  assert(left >= needed && left <= existing, 'a needed shard must not be removed');
  await Promise.all(from(left).map((shard) => unlessDeleted(storage.deleteShard(idOf(shard), { keepOffsets: true }))));
  return left;
}

async function isEmpty(storage: ShardStorage, shard: ShardId): Promise<boolean> {
  const found = await unlessDeleted(storage.describeShard(shard));
  return found === undefined || found.logStart === found.end;
}

/** Returns undefined if another starting broker has already deleted the shard. */
async function unlessDeleted<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof StorageError && error.code === 'SHARD_NOT_FOUND') return undefined;
    throw error;
  }
}
