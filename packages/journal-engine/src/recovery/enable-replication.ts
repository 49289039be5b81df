// Converts a node's unreplicated shards to replicated shards at startup, after the replication factor was raised.
//
// Invariants:
//   - Conversion follows recovery, so all records are in closed segments and the open segment is empty. The takeover
//     that follows therefore finds a complete local replica, as after a restore.
//   - If startup is interrupted after the conversion, the next startup takes the shards over.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Logger } from '@robustmq/stdx/logger';
import type { OpenDisk } from '../disk/open-disk.js';
import { type ReplicaRecoveryContext, recoverReplicas } from '../disk/recover-replicas.js';
import type { ResolvedJournalOptions } from '../model/options.js';
import { ackQuorum } from '../model/quorum.js';
import { countNodes } from '../model/replica-placement.js';
import type { JournalMetadataStore, LoadedRegistry, ShardChange } from '../registry/journal-metadata-store.js';
import { NodeListCache } from '../registry/node-list-cache.js';
import { withoutReservation } from '../shard/offset-reservation.js';
import type { ShardLogState } from '../shard/shard-log-initial-state.js';
import type { RecoveredShard } from './recover-shards.js';

export interface EnableReplicationDeps {
  readonly meta: MetaClient;
  readonly registry: JournalMetadataStore;
  readonly logger: Logger;
  readonly options: Omit<ReplicaRecoveryContext, 'files' | 'replica'> &
    Pick<ResolvedJournalOptions, 'nodeId' | 'replicationFactor'>;
}

/** The shards and disks of a node after recovery. */
export interface StartedShards {
  /** The unreplicated shards. */
  readonly alone: readonly RecoveredShard[];
  readonly disks: readonly OpenDisk[];
  readonly loaded: LoadedRegistry;
}

/** A corrupt shard stays unreplicated, because only this node can continue it. */
export function canBeReplicated({ segments }: Pick<ShardLogState, 'segments'>): boolean {
  const last = segments.at(-2); // the segment before the open one
  return last === undefined || last.corrupt.length === 0;
}

/** Does nothing if too few peers are live, because a replicated shard needs a quorum to accept appends. */
export async function enableReplication(found: StartedShards, deps: EnableReplicationDeps): Promise<StartedShards> {
  const { meta, registry, logger, options } = deps;
  const shared = found.alone.filter(({ state }) => canBeReplicated(state));
  if (shared.length === 0 || options.replicationFactor === 1) return found;
  const directory = new NodeListCache(meta);
  const others = (await directory.load()).filter(({ replica }) => replica.node !== options.nodeId);
  if (directory.policy.replicationFactor !== undefined) return found; // it overrides the option (shard-converter.ts)
  const live = countNodes(others.filter(({ standing }) => standing === 'live').map(({ replica }) => replica));
  if (live + 1 < ackQuorum(options.replicationFactor)) return found;
  const shards = await registry.changeAll(shared.map((shard) => changeOf(shard, options)));
  logger.info({ shards: shards.length }, 'enabled replication for unreplicated shards');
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
  { replicationFactor: replication }: EnableReplicationDeps['options'],
): ShardChange {
  // The epoch is unique to this startup.
  const writer = { node: replica.node, token: `${replica.incarnation}/shared/${from.record.epoch}` };
  return { from, to: { ...withoutReservation(from.record), replication, writer }, put: [], drop: [], tombstones: [] };
}
