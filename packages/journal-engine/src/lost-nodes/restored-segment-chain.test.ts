import { expect, it } from '@jest/globals';
import type { OfflineJournalReader, OldSegment } from './offline-journal-reader.js';
import { restoredChain } from './restored-segment-chain.js';

const from = {} as OfflineJournalReader; // nothing is read
const segment = (epoch: number, base: number, more: Partial<OldSegment> & { generation?: number } = {}): OldSegment => {
  const { generation = 0, ...rest } = more;
  return { name: { shardUid: 1, epoch, generation }, base, bytes: 1, hasSidecar: true, from, ...rest };
};
const chainOf = (...found: OldSegment[]) =>
  restoredChain(found).map(({ segment: { name, bytes }, limit }) => [name.epoch, bytes, limit]);
const END = Number.MAX_SAFE_INTEGER;

it('uses the longest replica of each segment, up to the start of the next segment', () => {
  expect(chainOf(segment(2, 10), segment(1, 0), segment(1, 0, { bytes: 5 }), segment(4, 30))).toEqual([
    [1, 5, 10],
    [2, 1, 30],
    [4, 1, END],
  ]);
});

it('uses a compacted segment in place of all segments that it replaces', () => {
  const merged = segment(3, 0, { generation: 1, bytes: 7 });
  expect(chainOf(segment(1, 0), segment(2, 10), segment(3, 20), merged, segment(4, 30))).toEqual([
    [3, 7, 30],
    [4, 1, END],
  ]);
});

it('uses a compacted segment without a sidecar only if the segments that it replaces are missing', () => {
  const merged = segment(2, 0, { generation: 1, bytes: 7, hasSidecar: false });
  const [first, last, next] = [segment(1, 0), segment(2, 10), segment(4, 30)];
  expect(chainOf(first, last, merged, next)).toEqual([
    [1, 1, 10],
    [2, 1, 30],
    [4, 1, END],
  ]);
  for (const left of [[], [first], [last]]) {
    expect(chainOf(...left, merged, next)).toEqual([
      [2, 7, 30],
      [4, 1, END],
    ]);
  }
});
