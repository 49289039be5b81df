import { at } from '@robustmq/stdx/at';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { FixedPosition } from '../../protocol/replay-position-parser.js';
import type { StreamShards } from './stream-shards.js';

/**
 * Returns the offset at which a replay starts. The result lies between the log start and the log end. `end` is the
 * highest end that this broker has seen, which may lag behind the appends of peers. Errors: StorageError.
 */
export async function findReplayStart(
  start: FixedPosition,
  { storage, shard, end }: { readonly storage: ShardStorage; readonly shard: ShardId; readonly end: () => number },
): Promise<number> {
  if (start.kind === 'latest') return end();
  const { logStart, end: storedEnd } = await storage.describeShard(shard);
  // The offset may come from a peer that is ahead of this broker.
  if (start.kind === 'offset' && start.offset <= storedEnd) return Math.max(start.offset, logStart);
  if (start.kind === 'time') {
    const from = await storage.offsetAtTime(shard, start.timestampMs);
    return Math.min(Math.max(from, logStart), Math.max(storedEnd, end()));
  }
  return Math.min(Math.max(start.kind === 'offset' ? start.offset : 0, logStart), end());
}

export interface StreamStartDeps {
  readonly storage: ShardStorage;
  readonly ids: readonly ShardId[];
  /** Returns the highest log end offset of the shard that this broker has seen. */
  readonly knownEndOf: (shard: number) => number;
}

/**
 * Returns where a new reader starts in the active stream and in each former stream of its filter, indexed by shard. An
 * offset refers to the active stream, except that offset 0 means `earliest`. Errors: StorageError.
 */
export async function findStreamStarts(
  start: FixedPosition,
  { active, former }: { readonly active: number; readonly former: StreamShards['former'] },
  { storage, ids, knownEndOf }: StreamStartDeps,
): Promise<number[]> {
  const from = ids.map(() => start);
  if (start.kind === 'offset' && start.offset > 0) {
    // If the active stream was also active before, the streams that followed that period come after the offset.
    const period = former.findIndex(({ shard, end }) => shard === active && start.offset <= end);
    for (const { shard } of former) from[shard] = { kind: 'earliest' };
    for (const { shard, end } of period < 0 ? former : former.slice(0, period))
      from[shard] = { kind: 'offset', offset: end };
    from[active] = start;
  }
  const starts: number[] = [];
  const find = async (shard: number) => {
    const end = () => knownEndOf(shard);
    starts[shard] = await findReplayStart(at(from, shard), { storage, shard: at(ids, shard), end });
  };
  await Promise.all([...new Set([active, ...former.map(({ shard }) => shard)])].map(find));
  return starts;
}
