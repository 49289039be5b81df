import { extendDigest } from '../batch/batch-format.js';
import type { SegmentRecord } from '../model/meta-records.js';
import type { Segment } from './segment.js';
import { type SegmentBytes, scanSegment } from './segment-scan.js';

/** Reads a whole segment and returns whether it is intact and matches the record. */
export async function verifySegment(
  files: SegmentBytes,
  segment: Segment,
  record: Pick<SegmentRecord, 'bytes' | 'end' | 'digest'>,
): Promise<boolean> {
  const { bytes = 0, end = 0, digest } = record;
  let digestHere = 0;
  let endHere = segment.baseOffset;
  let position = 0;
  for await (const step of scanSegment(files, segment, { from: 0, to: bytes })) {
    if (step.kind === 'damage') return false;
    digestHere = extendDigest(digestHere, step.batch);
    endHere = step.header.baseOffset + step.header.offsetSpan;
    position = step.position + step.batch.length;
  }
  // A compacted segment may end with an offset gap.
  const endHolds = segment.generation > 0 ? endHere <= end : endHere === end;
  return position === bytes && endHolds && digestHere === digest;
}
