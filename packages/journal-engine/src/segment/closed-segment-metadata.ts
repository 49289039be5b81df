import { assert } from '@robustmq/stdx/assert';
import type { Replica, SegmentRecord } from '../model/meta-records.js';
import type { Segment, SegmentExtent } from './segment.js';

/** The end of a segment, as determined by its writer, a vote or a file scan. */
export interface SegmentEnd extends SegmentExtent {
  readonly firstTimestampMs?: number | undefined;
  readonly lastTimestampMs: number;
  readonly oldestTombstoneMs?: number | undefined;
}

/** Returns the metadata record of a closed segment with the given complete replicas. */
export function closedRecord(segment: Segment, ...replicas: readonly Replica[]): SegmentRecord {
  return closedRecordAt(segment, segment, replicas);
}

/** Like closedRecord(), but for an end that differs from that of the local replica. */
export function closedRecordAt(
  { epoch, generation, baseOffset: base }: Pick<Segment, 'epoch' | 'generation' | 'baseOffset'>,
  { endOffset: end, bytes, digest, firstTimestampMs, lastTimestampMs, oldestTombstoneMs }: SegmentEnd,
  replicas: readonly Replica[],
): SegmentRecord {
  assert(replicas.length > 0, 'a closed segment has at least one replica');
  assert(end >= base, 'a segment does not end before it starts');
  return {
    epoch,
    state: 'closed',
    base,
    end,
    bytes,
    digest,
    generation,
    replicas,
    ...(firstTimestampMs === undefined ? {} : { firstTimestampMs }),
    lastTimestampMs,
    ...(oldestTombstoneMs === undefined ? {} : { oldestTombstoneMs }),
  };
}
