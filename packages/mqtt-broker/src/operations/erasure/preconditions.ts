// Checks that the storage can keep the promise of an erasure, and says what to do otherwise.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { ErasableShard, ErasureRefusal } from '@robustmq/storage-adapter/internal';
import { BACKUP_LOCK, LAST_BACKUP } from '../../storage/metadata/backup-keys.js';

/** The reason why an erasure cannot go on. Its error code depends on whether anything has changed. */
export class Obstacle extends Error {}

const WHOLE_STREAM = 'Erase a whole stream instead, or let retention delete the messages';

function describe(refusal: ErasureRefusal): string {
  switch (refusal.kind) {
    case 'backend':
      return `the shard ${refusal.shard} is not in the journal, and its backend cannot erase single messages. ${WHOLE_STREAM}`;
    case 'tiered-storage':
      return `the journal has tiered storage, from whose objects single messages cannot be erased. ${WHOLE_STREAM}`;
    case 'no-space':
      return `rewriting a file of the shard ${refusal.shard} needs ${refusal.neededBytes} bytes, and ${refusal.freeBytes} are free. Free some space first`;
    case 'no-quorum':
      return `too few replicas of the shard ${refusal.shard} are available. Start the nodes that are down first`;
    case 'not-upgraded':
      return notUpgraded(refusal.node);
  }
}

export const notUpgraded = (node: number): string =>
  `node ${node} runs a release that cannot erase messages. Finish the upgrade first`;

/** Errors: Obstacle, StorageError. */
export async function checkStorage(storage: ShardStorage, ids: readonly string[]): Promise<readonly ErasableShard[]> {
  const { refusals, shards } = await storage.checkErasure(ids);
  // One for each kind, because the reason is usually the same for all shards.
  const reasons = refusals.filter(({ kind }, i) => refusals.findIndex((one) => one.kind === kind) === i).map(describe);
  if (reasons.length > 0) throw new Obstacle(reasons.join('; '));
  return shards;
}

/**
 * Returns the revision of the last backup's record. A backup may copy messages that are about to be erased, so none may
 * run, or have run `since` that revision. Errors: Obstacle, MetaError.
 */
export async function checkBackups(meta: Pick<MetaClient, 'get'>, since?: number): Promise<number> {
  // In this order, because a backup writes its record before it releases the lock.
  if (await meta.get(BACKUP_LOCK))
    throw new Obstacle('a backup is running, and may copy the messages. Wait until it has ended');
  const revision = (await meta.get(LAST_BACKUP))?.modRevision ?? 0;
  if (revision !== (since ?? revision))
    throw new Obstacle('a backup was made meanwhile, and may hold some of the messages');
  return revision;
}

const WAIT_MS_MAX = 20_000;

/** Bounds a wait that has no timeout of its own. Errors: Obstacle, and those of `work`. */
export async function inTime<T>(clock: Clock, what: string, work: Promise<T>): Promise<T> {
  if ((await waitAtMost(clock, WAIT_MS_MAX, work)) === 'done') return await work;
  throw new Obstacle(`${what} took more than ${WAIT_MS_MAX / 1000} seconds. Check the storage and the network`);
}
