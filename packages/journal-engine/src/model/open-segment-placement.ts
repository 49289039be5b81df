// Decides when a healthy open segment rolls to other nodes, for the sake of zones, partitions or a rebalance. Pure.

import type { Replica, ReplicationPolicy } from './meta-records.js';
import { partitionOf } from './partition-name.js';
import { isUsable, type NodeView, onePerNode, type PlacementSeed, viewsOf, zoneOverlap } from './replica-placement.js';

/** A rebalance pauses while a node is down, because that node would not get its share. */
export function isRebalancing({ rebalance }: ReplicationPolicy, nodes: readonly NodeView[]): boolean {
  return (
    rebalance === true && onePerNode(nodes).every(({ standing, mode }) => standing === 'live' || mode === 'drains')
  );
}

/** A shard has no `uid` until it is created. */
export interface PlacedShard {
  readonly name: string;
  readonly uid?: number;
}

/** Returns the seed for placeSegment(). On a ring, the followers of partitions are as even as their writers. */
export function seedOf(
  { name, uid }: PlacedShard,
  policy: ReplicationPolicy,
  nodes: readonly NodeView[],
): PlacementSeed | undefined {
  if (partitionOf(name) !== undefined) return 'ring';
  return isRebalancing(policy, nodes) ? uid : undefined;
}

/** Returns whether an open segment should roll from `current` to `proposed`, the result of placeSegment(). */
export function shouldRelocate(
  current: readonly Replica[],
  proposed: readonly Replica[],
  nodes: readonly NodeView[],
  seed: PlacementSeed | undefined,
): boolean {
  if (viewsOf(proposed, nodes).filter(isUsable).length < current.length) return false;
  if (zoneOverlap(proposed, nodes) < zoneOverlap(current, nodes)) return true;
  return seed !== undefined && proposed.some(({ node }) => !current.some((one) => one.node === node));
}
