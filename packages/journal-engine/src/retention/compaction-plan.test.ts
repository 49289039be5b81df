import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { type CompactableSegment, type CompactionTimes, compactionRun } from './compaction-plan.js';

const times: CompactionTimes = { nowMs: 10_000, tombstoneMs: 1_000 };
const written = (bytes: number, more: Partial<CompactableSegment> = {}): CompactableSegment => ({
  bytes,
  generation: 0,
  lastTimestampMs: times.nowMs,
  oldestTombstoneMs: undefined,
  ...more,
});
const compacted = (bytes: number, more: Partial<CompactableSegment> = {}) => written(bytes, { generation: 1, ...more });

describe('the segments to compact', () => {
  it('are none, or only the first, until enough data follows the older ones', () => {
    expect(compactionRun([], times)).toBeUndefined();
    expect(compactionRun([written(10)], times)).toEqual({ from: 0, to: 1 });
    expect(compactionRun([compacted(10)], times)).toBeUndefined();
    expect(compactionRun([compacted(100), written(49)], times)).toBeUndefined();
    expect(compactionRun([compacted(100), written(50)], times)).toEqual({ from: 0, to: 2 });
    expect(compactionRun([compacted(100), written(10), written(10)], times)).toEqual({ from: 1, to: 3 });
  });

  it('are all segments up to an old tombstone or other old record', () => {
    const still = { lastTimestampMs: 8_499 };
    expect(compactionRun([compacted(100), compacted(1, still), written(1)], times)).toEqual({ from: 0, to: 2 });
    expect(compactionRun([compacted(100, still), written(1)], times)).toBeUndefined();
    expect(compactionRun([compacted(100, { oldestTombstoneMs: 8_499 }), written(1)], times)).toEqual({
      from: 0,
      to: 1,
    });
    expect(compactionRun([compacted(100, { oldestTombstoneMs: 8_500 })], times)).toBeUndefined();
  });

  it('soon become few, and each byte is rewritten only a few times, regardless of the retained size', () => {
    fc.assert(
      fc.property(fc.double({ min: 0, max: 1, noNaN: true }), (kept) => {
        let segments: CompactableSegment[] = [];
        let rewritten = 0;
        for (let i = 0; i < 1_000; i++) {
          segments.push(written(1));
          const run = compactionRun(segments, times);
          if (!run) continue;
          const bytes = segments.slice(run.from, run.to).reduce((sum, segment) => sum + segment.bytes, 0);
          rewritten += bytes;
          segments = [...segments.slice(0, run.from), compacted(bytes * kept), ...segments.slice(run.to)];
        }
        expect(segments.length).toBeLessThan(20);
        expect(rewritten).toBeLessThan(20_000);
      }),
    );
  });
});
