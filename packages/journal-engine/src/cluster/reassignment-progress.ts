// Computes the work that remains until all replicas are in place. It runs the controller's own plan on the metadata, so
// the same function gives the preview of a change and its progress. Pure.

import { isReplicated, type SegmentRecord, type ShardRecord } from '../model/meta-records.js';
import { isRebalancing, seedOf, shouldRelocate } from '../model/open-segment-placement.js';
import { countReliable, isUsable, onePerNode, placeSegment } from '../model/replica-placement.js';
import { bytesByNode, type ClusterState, planReplicaChanges, targetCount } from './replica-plan.js';
import { planBalance } from './writer-balance.js';

/** Enough to replace each of seven replicas twice. */
const PLAN_ROUNDS_MAX = 16;

export interface ReassignmentProgress {
  readonly isComplete: boolean;
  /** The shards that must still change their factor, their writer, or the nodes of their open segment. */
  readonly shardsToUpdate: number;
  /** These three count closed segments, because the metadata does not have the size of an open one. */
  readonly replicasToCopy: number;
  readonly bytesToCopy: number;
  readonly replicasToDelete: number;
  /** The closed segments that will lack a live replica until a node returns or has space. */
  readonly blockedSegments: number;
  /** The shards that stay on the node that created them. */
  readonly unreplicatedShards: number;
  /** The nodes that are down or full, unless they are draining. */
  readonly unavailableNodes: readonly number[];
  /** The bytes of closed segments on each node, now and when the work is done. */
  readonly bytesByNode: ReadonlyMap<number, number>;
  readonly plannedBytesByNode: ReadonlyMap<number, number>;
}

export function reassignmentProgress(state: ClusterState): ReassignmentProgress {
  const { nodes, policy } = state;
  const serving = onePerNode(nodes).filter(({ mode }) => mode === 'serves');
  const shards = state.shards.map((shard) => ({ ...shard, record: withTargetFactor(shard.record, state) }));
  const { segments, ...work } = applyPlan({ ...state, shards });
  const writerMoves = isRebalancing(policy, nodes) ? planBalance(state, nodes, { toAnyNode: true }) : [];
  const toUpdate = new Set(writerMoves.map(({ record }) => record.uid));
  let blockedSegments = 0;
  for (const [at, { record }] of shards.entries()) {
    if (!isReplicated(record)) continue;
    if (record.replication !== state.shards[at]?.record.replication) toUpdate.add(record.uid);
    const count = Math.min(targetCount(record, state), serving.length);
    for (const segment of segments.get(record.uid) ?? []) {
      const isLacking = segment.replicas.length > 0 && countReliable(segment.replicas, nodes) < count;
      if (segment.state === 'closed') blockedSegments += Number(isLacking);
      else if (isLacking || isMisplaced(record, segment, state)) toUpdate.add(record.uid);
    }
  }
  const isPaused = policy.rebalance === true && !isRebalancing(policy, nodes);
  return {
    ...work,
    isComplete: !isPaused && toUpdate.size + blockedSegments + work.replicasToCopy + work.replicasToDelete === 0,
    shardsToUpdate: toUpdate.size,
    blockedSegments,
    unreplicatedShards: shards.filter(({ record }) => !isReplicated(record)).length,
    unavailableNodes: serving.filter((disk) => !isUsable(disk)).map(({ replica }) => replica.node),
    bytesByNode: bytesByNode(state),
    plannedBytesByNode: bytesByNode({ segments }),
  };
}

function withTargetFactor(record: ShardRecord, { policy: { replicationFactor } }: ClusterState): ShardRecord {
  if (replicationFactor === undefined) return record;
  const applies = isReplicated(record) || replicationFactor > 1;
  return applies ? { ...record, replication: replicationFactor } : record;
}

function isMisplaced(shard: ShardRecord, { replicas }: SegmentRecord, state: ClusterState): boolean {
  const { nodes, policy } = state;
  const [writer] = replicas;
  const seed = seedOf(shard, policy, nodes);
  const proposed = writer && placeSegment(writer, nodes, targetCount(shard, state), seed);
  return proposed !== undefined && shouldRelocate(replicas, proposed, nodes, seed);
}

type PlanResult = Pick<ClusterState, 'segments'> &
  Pick<ReassignmentProgress, 'replicasToCopy' | 'bytesToCopy' | 'replicasToDelete'>;

/** Applies the plan until it is empty. Assumes that the nodes that are down will return. */
function applyPlan(state: ClusterState): PlanResult {
  const result = { segments: new Map(state.segments), replicasToCopy: 0, bytesToCopy: 0, replicasToDelete: 0 };
  const { segments } = result;
  for (let round = 0; round < PLAN_ROUNDS_MAX; round++) {
    const changed = new Map<SegmentRecord, SegmentRecord>();
    const changes = planReplicaChanges({ ...state, segments }, ({ mode }) => mode === 'serves');
    if (changes.length === 0) break;
    for (const { segment, target, replicas } of changes) {
      changed.set(segment, { ...segment, replicas });
      if (target) {
        result.replicasToCopy++;
        result.bytesToCopy += segment.bytes ?? 0;
      } else result.replicasToDelete += segment.replicas.length - replicas.length;
    }
    const updated = (segment: SegmentRecord): SegmentRecord => changed.get(segment) ?? segment;
    for (const [uid, chain] of segments) segments.set(uid, chain.map(updated));
  }
  return result;
}
