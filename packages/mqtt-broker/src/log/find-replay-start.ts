import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { FixedPosition } from '../protocol/replay-position-parser.js';

/**
 * Returns the offset at which a replay starts. The result lies between the log start and `end`, which is the offset
 * after the last published message. Errors: StorageError.
 */
export async function findReplayStart(
  start: FixedPosition,
  { storage, shard, end }: { readonly storage: ShardStorage; readonly shard: ShardId; readonly end: () => number },
): Promise<number> {
  if (start.kind === 'latest') return end();
  const { logStart } = await storage.describeShard(shard);
  let from: number = logStart;
  if (start.kind === 'offset') from = start.offset;
  else if (start.kind === 'time') from = await storage.offsetAtTime(shard, start.timestampMs);
  return Math.min(Math.max(from, logStart), end()) as Offset; // between two offsets
}
