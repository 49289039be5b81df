import { describe, expect, it } from '@jest/globals';
import { compactionPoint, limitsFor } from './log-compaction.js';

const limits = { entriesMax: 10_000, bytesMax: 64_000_000, entriesKept: 5_000 };
const members = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const log = { firstIndex: 101, appliedIndex: 10_100, bytes: 1_000_000 };

describe('the log of a node', () => {
  it('without followers retains few entries', () => {
    expect(compactionPoint(limitsFor(limits, { ...members, voters: [1] }), log)).toBe(10_100);
    expect(
      compactionPoint(limitsFor(limits, { ...members, voters: [1] }), { ...log, firstIndex: 9_000 }),
    ).toBeUndefined();
    const few = { ...log, firstIndex: 10_000, bytes: 3_000_000 };
    expect(compactionPoint(limitsFor(limits, { ...members, voters: [1] }), few)).toBe(10_100);
    expect(compactionPoint(limitsFor(limits, { ...members, voters: [1] }, 2_000_000), few)).toBeUndefined();
  });

  it('without followers is compacted less often if the state is larger, because that copies the state', () => {
    const alone = (stateMiB: number) => limitsFor(limits, { ...members, voters: [1] }, stateMiB * 2 ** 20);
    expect([0, 1, 3, 500].map((size) => alone(size).entriesMax)).toEqual([2000, 2000, 6000, 10_000]);
    expect([0, 1, 3, 500].map((size) => alone(size).bytesMax / 2 ** 20)).toEqual([2, 2, 6, 16]);
  });

  it('with a follower retains the entries that the follower may need', () => {
    const withLearner = limitsFor(limits, { ...members, voters: [1], learners: [2] });
    expect(compactionPoint(withLearner, log)).toBeUndefined();
    expect(compactionPoint(withLearner, { ...log, appliedIndex: 10_101 })).toBe(5_101);
    // While the follower catches up from a snapshot, only a raised byte limit bounds the log.
    const long = { ...log, appliedIndex: 100_100 };
    expect(compactionPoint(withLearner, long, 2_000)).toBeUndefined();
    expect(compactionPoint(withLearner, { ...long, bytes: 65_000_000 }, 2_000)).toBeUndefined();
    expect(compactionPoint(withLearner, { ...long, bytes: 257_000_000 }, 2_000)).toBe(50_100);
    const ofLarge = { firstIndex: 101, appliedIndex: 900, bytes: 65_000_000 };
    expect(compactionPoint(withLearner, ofLarge, 400)).toBeUndefined();
    expect(compactionPoint(withLearner, ofLarge, 600)).toBe(500);
    expect(compactionPoint(withLearner, long, 98_000)).toBe(95_100);
  });
});
