// Quorum arithmetic. Of R replicas, Qa must acknowledge an append and R - Qa + 1 must be fenced in a takeover. The two
// sets always overlap, so the votes include every acknowledged append.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';

/** Returns the number of durable replicas required to acknowledge an append (Qa). */
export function ackQuorum(replicas: number): number {
  assert(replicas > 0, 'a replica set is not empty');
  return Math.floor(replicas / 2) + 1;
}

/** Returns the number of fenced replicas required to determine a segment's end (R - Qa + 1). */
export function fenceQuorum(replicas: number): number {
  const fenced = replicas - ackQuorum(replicas) + 1;
  assert(fenced + ackQuorum(replicas) > replicas, 'the fence quorum overlaps every acknowledgement quorum');
  return fenced;
}

/**
 * Returns the committed bytes: the Qa-th largest of the replicas' durable sizes. For an undersized replica set, pass
 * the `quorum` of the full set.
 */
export function committedOf(durable: readonly number[], quorum = ackQuorum(durable.length)): number {
  assert(durable.length >= quorum, 'a replica set is at least as large as its quorum');
  // Fast paths for the common sizes. Sorting would allocate an array for every acknowledgement.
  const [a, b, c] = durable as readonly [number, number, number]; // only the elements within its length are read
  switch (durable.length) {
    case 1:
      return a;
    case 2:
      return Math.min(a, b);
    case 3:
      if (quorum === 2) return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
  }
  return at(
    [...durable].sort((x, y) => y - x),
    quorum - 1,
  );
}
