// Majority calculations for one set of voters.
//
// An empty set commits everything and wins every vote. It therefore has no effect as one half of a joint configuration,
// and joint.ts needs no special case.

import type { LogIndex, NodeId } from '../types.js';

export type VoteResult = 'won' | 'lost' | 'pending';

/** Returns the highest index that a majority has reached, or Infinity if there are no voters. */
export function majorityReached(voters: readonly NodeId[], reachedBy: (voter: NodeId) => LogIndex): LogIndex {
  const count = voters.length;
  if (count === 0) return Number.POSITIVE_INFINITY;
  if (count === 1) return reachedBy(voters[0] ?? 0);
  const reached = voters.map(reachedBy).sort((a, b) => b - a);
  // In descending order, floor(n / 2) + 1 voters are at or above the element at floor(n / 2).
  return reached[Math.floor(count / 2)] ?? 0;
}

/** Counts votes, ignoring those of non-voters. */
export function majorityVote(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  if (voters.length === 0) return 'won';
  const needed = Math.floor(voters.length / 2) + 1;
  let granted = 0;
  let missing = 0;
  for (const voter of voters) {
    const vote = votes.get(voter);
    if (vote === undefined) missing++;
    else if (vote) granted++;
  }
  if (granted >= needed) return 'won';
  return granted + missing >= needed ? 'pending' : 'lost';
}
