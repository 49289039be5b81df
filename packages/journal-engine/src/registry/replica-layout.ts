// Reads which disks hold the segments of all shards.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { isReplicated, type Replica } from '../model/meta-records.js';
import type { JournalDisks } from '../model/replica-count.js';
import { readIncomplete } from './disk-progress-store.js';
import { JournalMetadataStore } from './journal-metadata-store.js';
import { NodeListCache } from './node-list-cache.js';

/** The incarnation that stands for an incomplete replica in a ReplicaSet. */
export const INCOMPLETE = 'incomplete';

/** The segments that are on the same disks, under the same rules. */
export interface ReplicaSet {
  readonly replicas: readonly Replica[];
  readonly replicationFactor: number;
  readonly state: 'open' | 'closed';
  /** See SegmentRecord.votes. */
  readonly votes?: 'all' | undefined;
  /** Whether the replicas can move to other nodes. Those of an unreplicated shard cannot. */
  readonly isMovable: boolean;
  readonly shards: ReadonlySet<string>;
  readonly segments: number;
}

/** @internal */
export interface ReplicaLayout extends JournalDisks {
  /** Omits the segments that need no disk, because they are in the object store or were declared lost. */
  readonly sets: readonly ReplicaSet[];
  /** The factor that was set for the whole cluster. The sets may not have reached it yet. */
  readonly targetFactor?: number | undefined;
}

/** A standalone journal has no liveness record, so its disks are `gone`. Throws JournalError UNAVAILABLE. @internal */
export async function readReplicaLayout(meta: MetaClient): Promise<ReplicaLayout> {
  const { shards, segments } = await new JournalMetadataStore(meta, 0).load();
  const nodes = new NodeListCache(meta);
  const disks = await nodes.load();
  const isIncomplete = await readIncomplete(meta);
  const sets = new Map<string, ReplicaSet & { readonly shards: Set<string>; segments: number }>();
  for (const { record } of shards) {
    const { replication: replicationFactor = 1 } = record;
    const isMovable = isReplicated(record);
    for (const { replicas: listed, epoch, votes, tier, state: stored } of segments.get(record.uid) ?? []) {
      if (listed.length === 0 || tier !== undefined) continue;
      const state = stored === 'closed' ? 'closed' : 'open';
      const replicas = withoutIncomplete(listed, (disk) => isIncomplete(disk, record.uid, epoch));
      const names = replicas.map(({ node, incarnation }) => `${node}/${incarnation}`).sort();
      const key = [replicationFactor, state, votes, isMovable, ...names].join();
      const rules = { replicationFactor, state, votes, isMovable } as const;
      const set = sets.get(key) ?? { ...rules, replicas, shards: new Set<string>(), segments: 0 };
      set.shards.add(record.name);
      set.segments++;
      sets.set(key, set);
    }
  }
  return {
    disks,
    isRecovered: nodes.isRecovered,
    sets: [...sets.values()],
    targetFactor: nodes.policy.replicationFactor,
  };
}

/**
 * Makes the incomplete replicas look like those of replaced disks. If all are incomplete, what they lack is lost
 * already, and each is as good as the others.
 */
function withoutIncomplete(replicas: readonly Replica[], isIncomplete: (disk: Replica) => boolean): readonly Replica[] {
  if (replicas.every(isIncomplete)) return replicas;
  return replicas.map((disk) => (isIncomplete(disk) ? { node: disk.node, incarnation: INCOMPLETE } : disk));
}
