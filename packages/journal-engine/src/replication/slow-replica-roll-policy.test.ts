import { describe, expect, it } from '@jest/globals';
import { type FollowerState, isOverdue, shouldRoll } from './slow-replica-roll-policy.js';

const limits = { followerTimeoutMs: 5_000, followerBytesMax: 1_000, degradedMs: 30_000 };
const at = (nowMs: number) => ({ nowMs, uncommittedBytes: 100 });
const follower = (change: Partial<FollowerState> = {}): FollowerState => ({
  node: 2,
  unackedSinceMs: undefined,
  unackedBytes: 0,
  largestBytes: 0,
  droppedSinceMs: undefined,
  ...change,
});

describe('a slow replica', () => {
  it('is overdue when it is unresponsive or over its budget', () => {
    expect(isOverdue(follower(), limits, at(99_999))).toBe(false);
    expect(isOverdue(follower({ unackedSinceMs: 1_000 }), limits, at(5_999))).toBe(false);
    expect(isOverdue(follower({ unackedSinceMs: 1_000 }), limits, at(6_000))).toBe(true);
    expect(isOverdue(follower({ unackedBytes: 1_100 }), limits, at(0))).toBe(false);
    expect(isOverdue(follower({ unackedBytes: 1_101 }), limits, at(0))).toBe(true);
    expect(isOverdue(follower({ unackedSinceMs: 0, droppedSinceMs: 5_000 }), limits, at(60_000))).toBe(false);
  });

  it('is allowed the time that a large record takes', () => {
    const bytes = 65 * 2 ** 20;
    const large = follower({ unackedSinceMs: 0, largestBytes: bytes, unackedBytes: bytes });
    const roomy = { ...limits, followerBytesMax: bytes };
    expect(isOverdue(large, roomy, at(30_000))).toBe(false);
    expect(isOverdue(large, roomy, at(40_000))).toBe(true);
  });

  it('makes the writer roll immediately if only Qa remain, later otherwise, and only to a better set', () => {
    const dropped = follower({ droppedSinceMs: 10_000 });
    const three = { followers: [follower(), dropped], quorum: 2, now: at(10_001) };
    expect(shouldRoll({ ...three, placeableLive: 3 }, limits)).toBe(true);
    expect(shouldRoll({ ...three, placeableLive: 2 }, limits)).toBe(false);
    const five = { followers: [follower(), follower(), follower(), dropped], quorum: 3, placeableLive: 5 };
    expect(shouldRoll({ ...five, now: at(39_999) }, limits)).toBe(false);
    expect(shouldRoll({ ...five, now: at(40_000) }, limits)).toBe(true);
    expect(shouldRoll({ ...three, followers: [follower(), follower()], placeableLive: 3 }, limits)).toBe(false);
  });
});
