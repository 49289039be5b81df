// Decides when a healthy open segment rolls to other nodes, for the sake of zones or of a rebalance. Pure.

import type { Replica, ReplicationPolicy } from './meta-records.js';
import { isUsable, type NodeView, onePerNode, viewsOf, zoneOverlap } from './replica-placement.js';

/** A rebalance pauses while a node is down, because that node would not get its share. */
export function isRebalancing({ rebalance }: ReplicationPolicy, nodes: readonly NodeView[]): boolean {
  return (
    rebalance === true && onePerNode(nodes).every(({ standing, mode }) => standing === 'live' || mode === 'drains')
  );
}

/** Returns whether an open segment should roll from `current` to `proposed`, the result of placeSegment(). */
export function shouldRelocate(
  current: readonly Replica[],
  proposed: readonly Replica[],
  nodes: readonly NodeView[],
  policy: ReplicationPolicy,
): boolean {
  if (viewsOf(proposed, nodes).filter(isUsable).length < current.length) return false;
  if (zoneOverlap(proposed, nodes) < zoneOverlap(current, nodes)) return true;
  return isRebalancing(policy, nodes) && proposed.some(({ node }) => !current.some((one) => one.node === node));
}
