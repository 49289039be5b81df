// Errors for concurrent changes, shared by all drivers.

import { StorageError } from './errors.js';
import type { ShardId } from './record.js';

/** Throws GENERATION_FENCED for a commit below `newest`, the group's highest generation. */
export function assertGeneration(group: string, generation: number, newest: number): void {
  if (generation >= newest) return;
  const text = `generation ${newest} has taken group "${group}" over from generation ${generation}`;
  throw new StorageError('GENERATION_FENCED', text);
}

/** Throws END_MOVED if `ifEnd` is set and differs from the log end. */
export function assertEnd(shard: ShardId, end: number, ifEnd: number | undefined): void {
  if (ifEnd !== undefined && ifEnd !== end) throw endMoved(shard, end, ifEnd);
}

export function endMoved(shard: ShardId, end: number, ifEnd: number | undefined): StorageError {
  return new StorageError('END_MOVED', `shard ${shard} ends at ${end}, not at ${ifEnd}: nothing was appended`);
}
