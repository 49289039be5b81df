// Decides when a writer rolls a segment because of slow or failed replicas. Pure.
//
// Invariants:
//   - Appends do not wait for a slow replica. It is dropped and the others form the quorum. If the quorum needs the
//     slow replica, the replica is kept, because it may recover.
//   - A segment rolls only if a new replica set would have more responsive nodes than the current one.
//   - Repeated rolls to the same failing replicas back off while the others form a quorum. A link may pass probes, but
//     drop large messages.
//   - The timeout runs from a replica's last progress, and a replica gets extra time to write a large record. Otherwise
//     every new segment would start with the same record and time out again.

import { assert } from '@robustmq/stdx/assert';
import { timeoutFor } from '../model/size-scaled-timeout.js';

export interface FollowerState {
  readonly node: number;
  /** The monotonic time since which an acknowledgement is outstanding without progress, if any. */
  readonly unackedSinceMs: number | undefined;
  /** Bytes sent but not acknowledged. */
  readonly unackedBytes: number;
  /** The size of the largest in-flight batch, which can delay the acknowledgements of smaller ones. */
  readonly largestBytes: number;
  /** When the follower was dropped, or undefined if it is active. */
  readonly droppedSinceMs: number | undefined;
}

export interface Moment {
  readonly nowMs: number;
  /** Bytes accepted by this node but not yet acknowledged to producers. */
  readonly uncommittedBytes: number;
}

export interface RollLimits {
  readonly followerTimeoutMs: number;
  readonly followerBytesMax: number;
  readonly degradedMs: number;
}

/**
 * Returns whether the follower lags too far, in bytes or in time. Bytes that no quorum has stored yet do not count as
 * lag, because the write budget already limits them. A follower may always lag by two batches.
 */
export function isOverdue(follower: FollowerState, limits: RollLimits, now: Moment): boolean {
  if (follower.droppedSinceMs !== undefined) return false;
  if (follower.unackedBytes > Math.max(limits.followerBytesMax, 2 * follower.largestBytes) + now.uncommittedBytes)
    return true;
  const { unackedSinceMs, largestBytes } = follower;
  return (
    unackedSinceMs !== undefined && now.nowMs - unackedSinceMs >= timeoutFor(limits.followerTimeoutMs, largestBytes)
  );
}

export const isFailing = (follower: FollowerState, limits: RollLimits, now: Moment): boolean =>
  follower.droppedSinceMs !== undefined || isOverdue(follower, limits, now);

/** The rolls that follow each other at once. A follower that has restarted or stalled needs one or two. */
const IMMEDIATE_RETRIES = 3;
/** In follower timeouts: five minutes by default. */
const RETRY_DELAY_MAX = 60;

/** Returns the least time between two rolls that only try the same failing followers again. */
export function retryDelayMs(retries: number, { followerTimeoutMs }: RollLimits): number {
  return retries < IMMEDIATE_RETRIES ? 0 : followerTimeoutMs * Math.min(2 ** (retries - 1), RETRY_DELAY_MAX);
}

export interface RollInput {
  readonly followers: readonly FollowerState[];
  /** The acknowledgement quorum, including the writer's own replica. */
  readonly quorum: number;
  /** The number of live nodes in the replica set that a new segment would get, including the writer. */
  readonly placeableLive: number;
  readonly now: Moment;
}

export function shouldRoll({ followers, quorum, placeableLive, now }: RollInput, limits: RollLimits): boolean {
  assert(quorum > 0, 'the quorum is at least one');
  const { nowMs } = now;
  const failing = followers.filter((follower) => isFailing(follower, limits, now));
  if (failing.length === 0) return false;
  const serving = followers.length - failing.length + 1;
  if (placeableLive <= serving) return false; // no other replica set would be better
  if (serving <= quorum) return true;
  return failing.some(({ droppedSinceMs }) => nowMs - (droppedSinceMs ?? nowMs) >= limits.degradedMs);
}
