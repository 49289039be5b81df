// Shards that only this node has, and that are to have copies on others since its last start.
//
// Invariants:
//   - They are shared after they were recovered: all of their records lie in closed segments, and nothing is in the open
//     one yet. So taking them over, which follows, finds a whole copy here, as after a restore.
//   - A start that ends in between leaves shards that are shared, and the next one takes them over.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Logger } from '@robustmq/stdx/logger';
import type { OpenDisk } from '../disk/open-disk.js';
import { type ReplicaRecoveryContext, recoverReplicas } from '../disk/recover-replicas.js';
import type { ResolvedJournalOptions } from '../model/options.js';
import { countNodes } from '../model/placement.js';
import { ackQuorum } from '../model/quorum.js';
import type { JournalRegistry, LoadedRegistry, ShardChange } from '../registry/journal-registry.js';
import { NodeDirectory } from '../registry/node-directory.js';
import type { RecoveredShard } from './recover-shards.js';

export interface Sharing {
  readonly meta: MetaClient;
  readonly registry: JournalRegistry;
  readonly logger: Logger;
  readonly options: Omit<ReplicaRecoveryContext, 'files' | 'replica'> &
    Pick<ResolvedJournalOptions, 'nodeId' | 'replicationFactor'>;
}

/** The shards and disks of a node that has started. */
export interface StartedShards {
  /** Shards that only this node has. */
  readonly alone: readonly RecoveredShard[];
  readonly disks: readonly OpenDisk[];
  readonly loaded: LoadedRegistry;
}

/**
 * Shares all but relaxed shards, whose promise is of one disk, and damaged ones, which only this node can go on with.
 * Returns what was given while too few other nodes live: a
 * shared shard takes no appends without them.
 */
export async function shareShards(found: StartedShards, sharing: Sharing): Promise<StartedShards> {
  const { meta, registry, logger, options } = sharing;
  const shared = found.alone.filter(({ state: { config, segments } }) => {
    const last = segments.at(-2); // before the one that is open now
    return config.durability?.kind !== 'relaxed' && (last === undefined || last.corrupt.length === 0);
  });
  if (shared.length === 0 || options.replicationFactor === 1) return found;
  const others = (await new NodeDirectory(meta).load()).filter(({ replica }) => replica.node !== options.nodeId);
  const live = countNodes(others.filter(({ standing }) => standing === 'live').map(({ replica }) => replica));
  if (live + 1 < ackQuorum(options.replicationFactor)) return found;
  const shards = await registry.changeAll(shared.map((shard) => changeOf(shard, options)));
  logger.info({ shards: shards.length }, 'shards that only this node had get copies on other nodes');
  const loaded = await registry.load(options.onProgress);
  const withCopies = found.disks.map(async (disk) => {
    const copies = await recoverReplicas({ ...options, ...disk }, { ...loaded, shards }, disk.replayed);
    return { ...disk, copies: [...disk.copies, ...copies] };
  });
  const alone = found.alone.filter((shard) => !shared.includes(shard));
  return { alone, disks: await Promise.all(withCopies), loaded };
}

function changeOf(
  { registered: from, disk: { replica } }: RecoveredShard,
  { replicationFactor: replication }: Sharing['options'],
): ShardChange {
  // No other start has this epoch.
  const writer = { node: replica.node, token: `${replica.incarnation}/shared/${from.record.epoch}` };
  return { from, to: { ...from.record, replication, writer }, put: [], drop: [], tombstones: [] };
}
