// Plans the next change to the replica set of each closed segment. Failures, drains, the replication factor, zones and
// a rebalance are all inputs to this one plan. Pure.
//
// Invariants:
//   - A change adds at most one replica, and removes valid replicas only down to the target count.
//   - A move reduces either the overlap of zones or, with the same overlap, the imbalance. Moves therefore end.

import { assert } from '@robustmq/stdx/assert';
import {
  isReplicated,
  type Replica,
  type ReplicationPolicy,
  type SegmentRecord,
  type ShardRecord,
} from '../model/meta-records.js';
import { isRebalancing } from '../model/open-segment-placement.js';
import {
  countInZone,
  countNodesWithContinuePolicy,
  isUsable,
  NEARLY_FULL_BYTES,
  type NodeView,
  onePerNode,
  placeReplacement,
  spreadAcrossZones,
  targetReplicaCount,
  viewsOf,
} from '../model/replica-placement.js';
import type { LoadedRegistry } from '../registry/journal-metadata-store.js';

/** Two nodes are balanced if their bytes differ by at most this fraction. */
const IMBALANCE_MAX = 0.05;

export interface ClusterState extends Pick<LoadedRegistry, 'shards' | 'segments'> {
  readonly nodes: readonly NodeView[];
  readonly policy: ReplicationPolicy;
}

interface Step {
  /** `add` creates a missing replica, `trim` removes surplus ones, and `move` replaces a valid one. */
  readonly kind: 'add' | 'trim' | 'move';
  /** The disk that must copy the segment first. */
  readonly target?: Replica;
  /** The replica set after the change. */
  readonly replicas: readonly Replica[];
}

export interface ReplicaChange extends Step {
  readonly shard: ShardRecord;
  readonly segment: SegmentRecord;
}

/** Returns the changes that are possible now. `isValid` tells whether the replicas on a disk still count. */
export function planReplicaChanges(state: ClusterState, isValid: (disk: NodeView) => boolean): ReplicaChange[] {
  const planner = new ReplicaPlanner(state, isValid);
  return state.shards.flatMap(({ record: shard }) => {
    if (!isReplicated(shard)) return [];
    const count = targetCount(shard, state);
    return (state.segments.get(shard.uid) ?? []).flatMap((segment) => {
      const step = segment.state === 'closed' ? planner.next(segment, count, shard.writer?.node) : undefined;
      return step ? [{ ...step, shard, segment }] : [];
    });
  });
}

/** Returns the replica count of a shard's closed segments. A lower factor applies once the writer has adopted it. */
export function targetCount({ replication = 1 }: ShardRecord, { nodes, policy }: ClusterState): number {
  const goingOnAlone = countNodesWithContinuePolicy(nodes.map((view) => ({ ...view, node: view.replica.node })));
  return targetReplicaCount(Math.max(replication, policy.replicationFactor ?? 1), goingOnAlone);
}

/** Returns the bytes of closed segments on each node. */
export function bytesByNode({ segments }: Pick<ClusterState, 'segments'>): Map<number, number> {
  const sums = new Map<number, number>();
  for (const chain of segments.values()) for (const { replicas, bytes = 0 } of chain) addBytes(sums, replicas, bytes);
  return sums;
}

function addBytes(sums: Map<number, number>, replicas: readonly Replica[], bytes: number): void {
  for (const { node } of replicas) sums.set(node, (sums.get(node) ?? 0) + bytes);
}

const isLive = ({ standing }: NodeView): boolean => standing === 'live';
const replicasOf = (disks: readonly NodeView[]): Replica[] => disks.map(({ replica }) => replica);
const isOnNodeOf = (replicas: readonly Replica[], { replica }: NodeView): boolean =>
  replicas.some(({ node }) => node === replica.node);

class ReplicaPlanner {
  readonly #nodes: readonly NodeView[];
  /** The best disk of each node that accepts replicas. */
  readonly #usable: readonly NodeView[];
  readonly #isValid: (disk: NodeView) => boolean;
  readonly #isRebalancing: boolean;
  /** The bytes on each node after the steps planned so far. */
  readonly #bytes: Map<number, number>;

  constructor(state: ClusterState, isValid: (disk: NodeView) => boolean) {
    this.#nodes = state.nodes;
    this.#usable = onePerNode(state.nodes.filter(isUsable));
    this.#isValid = isValid;
    this.#isRebalancing = isRebalancing(state.policy, state.nodes);
    this.#bytes = bytesByNode(state);
  }

  next({ replicas, bytes = 0 }: SegmentRecord, count: number, writer: number | undefined): Step | undefined {
    const valid = viewsOf(replicas, this.#nodes).filter(this.#isValid);
    let step: Step | undefined;
    if (valid.length < count) step = this.#add(replicas, valid, count);
    else if (replicas.length > count) step = this.#trim(valid.filter(isLive), count, writer);
    else if (valid.every(isLive)) step = this.#move(valid, bytes);
    if (!step) return undefined;
    assert(step.replicas.length >= Math.min(valid.length, count), 'a change keeps the replicas that are needed');
    addBytes(this.#bytes, replicas, -bytes);
    addBytes(this.#bytes, step.replicas, bytes);
    return step;
  }

  /** Invalid replicas that can be read stay in the set until there are enough valid ones. */
  #add(replicas: readonly Replica[], valid: readonly NodeView[], count: number): Step | undefined {
    const sources = viewsOf(replicas, this.#nodes).filter(isLive);
    if (sources.length === 0) return undefined;
    const kept = replicasOf(valid);
    const target = placeReplacement(replicas, this.#usable, valid) ?? placeReplacement(kept, this.#usable, valid);
    if (!target) return undefined;
    const counted = [...kept, target];
    const spare = sources.filter((source) => !isOnNodeOf(counted, source)).slice(0, count - counted.length);
    return { kind: 'add', target, replicas: [...counted, ...replicasOf(spare)] };
  }

  /** Prefers the writer's replica, because the writer serves all reads. */
  #trim(live: readonly NodeView[], count: number, writer: number | undefined): Step | undefined {
    if (live.length < count) return undefined;
    const weight = (disk: NodeView): number => (disk.replica.node === writer ? -1 : this.#bytesOn(disk));
    const ranked = live.toSorted((a, b) => weight(a) - weight(b));
    return { kind: 'trim', replicas: replicasOf(spreadAcrossZones(ranked, [], count)) };
  }

  #move(holders: readonly NodeView[], bytes: number): Step | undefined {
    if (!this.#isRebalancing && holders.every((disk) => countInZone(disk, holders) === 0)) return undefined;
    const candidates = this.#usable.filter((disk) => !isOnNodeOf(replicasOf(holders), disk));
    const moves = holders.flatMap((from) => {
      const staying = holders.filter((disk) => disk !== from);
      return candidates.flatMap((to) => {
        const zoneGain = countInZone(from, staying) - countInZone(to, staying);
        const isUseful = zoneGain > 0 || (zoneGain === 0 && this.#improvesBalance(from, to, bytes));
        return isUseful ? [{ staying, to, zoneGain, gap: this.#bytesOn(from) - this.#bytesOn(to) }] : [];
      });
    });
    const [best] = moves.sort((a, b) => b.zoneGain - a.zoneGain || b.gap - a.gap);
    return best && { kind: 'move', target: best.to.replica, replicas: replicasOf([...best.staying, best.to]) };
  }

  #improvesBalance(from: NodeView, to: NodeView, bytes: number): boolean {
    const hasSpace = to.freeBytes - bytes >= Math.min(NEARLY_FULL_BYTES, from.freeBytes / 2);
    const gap = this.#bytesOn(from) - this.#bytesOn(to);
    return this.#isRebalancing && hasSpace && bytes > 0 && gap > Math.max(bytes, this.#bytesOn(from) * IMBALANCE_MAX);
  }

  #bytesOn({ replica }: NodeView): number {
    return this.#bytes.get(replica.node) ?? 0;
  }
}
