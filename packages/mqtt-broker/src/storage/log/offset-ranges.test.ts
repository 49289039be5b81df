import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { OffsetRanges } from './offset-ranges.js';

/** Offsets, given as the gaps between them. */
const steps = fc.array(fc.oneof(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 1, max: 1000 })), {
  maxLength: 5000,
});

function offsetsOf(gaps: readonly number[]): number[] {
  let offset = 0;
  return gaps.map((gap) => {
    offset += gap;
    return offset;
  });
}

const covers = (ranges: OffsetRanges, offset: number) => ranges.firstFrom(offset) === offset;

describe('offset ranges', () => {
  it('contain all added offsets, sorted and disjoint, in a bounded number of ranges', () => {
    fc.assert(
      fc.property(steps, (gaps) => {
        const ranges = new OffsetRanges();
        const offsets = offsetsOf(gaps);
        for (const offset of offsets) ranges.add(offset);
        expect(offsets.filter((offset) => !covers(ranges, offset))).toEqual([]);
        expect(ranges.size).toBeLessThanOrEqual(2048);
        let end = -1;
        for (const { from, to } of ranges.values()) {
          expect(from).toBeGreaterThan(end);
          expect(to).toBeGreaterThan(from);
          end = to;
        }
      }),
      { seed: 1, numRuns: 200 },
    );
  });

  it('of distant offsets contain no other offsets', () => {
    const ranges = new OffsetRanges();
    for (const offset of [5, 100, 1_000_000]) ranges.add(offset);
    expect([...ranges.values()]).toEqual([
      { from: 5, to: 6 },
      { from: 100, to: 101 },
      { from: 1_000_000, to: 1_000_001 },
    ]);
    expect(ranges.firstFrom(6)).toBe(100);
    expect(ranges.firstFrom(1_000_001)).toBeUndefined();
  });

  it('drop everything below an offset, and nothing after it', () => {
    fc.assert(
      fc.property(steps, fc.nat(5_000_000), (gaps, below) => {
        const ranges = new OffsetRanges();
        const offsets = offsetsOf(gaps);
        for (const offset of offsets) ranges.add(offset);
        ranges.dropBelow(below);
        for (const offset of offsets) expect(covers(ranges, offset)).toBe(offset >= below);
        expect(ranges.isEmpty).toBe(!offsets.some((offset) => offset >= below));
      }),
      { seed: 1, numRuns: 100 },
    );
  });

  it('merge ranges that were found later, at any position', () => {
    fc.assert(
      fc.property(steps, steps, (some, others) => {
        const [one, other] = [new OffsetRanges(), new OffsetRanges()];
        for (const offset of offsetsOf(some)) one.add(offset);
        for (const offset of offsetsOf(others)) other.add(offset);
        one.merge(other.values());
        for (const offset of [...offsetsOf(some), ...offsetsOf(others)]) expect(covers(one, offset)).toBe(true);
      }),
      { seed: 1, numRuns: 50 },
    );
  });
});

it('The union of several sets has exactly their offsets, in disjoint ascending ranges', () => {
  const offsetsIn = (ranges: Iterable<{ from: number; to: number }>) =>
    [...ranges].flatMap(({ from, to }) => Array.from({ length: to - from }, (_, i) => from + i));
  fc.assert(
    fc.property(fc.array(fc.array(fc.nat(200))), fc.nat(200), (lists, start) => {
      const sets = lists.map((offsets) => {
        const set = new OffsetRanges();
        set.merge(offsets.map((from) => ({ from, to: from + 1 })));
        return set;
      });
      const expected = new Set(sets.flatMap((set) => offsetsIn(set.valuesFrom(start))));
      expect(offsetsIn(OffsetRanges.unionFrom(sets, start))).toEqual([...expected].sort((a, b) => a - b));
    }),
  );
});
