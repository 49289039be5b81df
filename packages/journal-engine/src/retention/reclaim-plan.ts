// Selects the closed segments that are worth rewriting without their unneeded records. Pure.

import { MiB } from '@robustmq/stdx/byte-size';

export interface SurveyedSegment {
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
  /** The size without the unneeded records. */
  readonly liveBytes: number;
  /** The size of the last record, if it is unneeded. A merge keeps the last record of its last segment. */
  readonly lastRecordBytes: number;
}

interface ReclaimLimits {
  /** A segment is rewritten if at most this fraction of it remains. */
  readonly liveRatioMax: number;
  readonly outputBytesMax: number;
  readonly segmentsMax: number;
}

export interface ReclaimRun<Item> {
  readonly segments: Item[];
  liveBytes: number;
}

/** A segment up to this size joins the merge of a neighbor, so that remnants do not accumulate as files. */
const SMALL_BYTES = MiB;
/** Recovery assumes that a segment spans fewer than 2^32 offsets. */
const SPAN_MAX = 2 ** 31;

/** Returns runs of adjacent segments, each to be merged into one. The run that needs the least space comes first. */
export function reclaimRuns<Item extends SurveyedSegment>(
  segments: readonly Item[],
  { liveRatioMax, outputBytesMax, segmentsMax }: ReclaimLimits,
): ReclaimRun<Item>[] {
  const isSparse = ({ liveBytes, bytes }: Item, extraBytes = 0) => liveBytes + extraBytes <= bytes * liveRatioMax;
  const fits = (run: ReclaimRun<Item>, next: Item) =>
    run.segments.at(-1)?.endOffset === next.baseOffset &&
    run.segments.length < segmentsMax &&
    run.liveBytes + next.liveBytes <= outputBytesMax &&
    next.endOffset - (run.segments[0]?.baseOffset ?? 0) <= SPAN_MAX;
  const runs: ReclaimRun<Item>[] = [];
  for (const segment of segments) {
    if (!isSparse(segment) && segment.bytes > Math.min(SMALL_BYTES, outputBytesMax / 4)) continue;
    const run = runs.at(-1);
    if (run !== undefined && fits(run, segment)) {
      run.segments.push(segment);
      run.liveBytes += segment.liveBytes;
    } else runs.push({ segments: [segment], liveBytes: segment.liveBytes });
  }
  return runs
    .filter((run) => run.segments.some((one) => isSparse(one, one === run.segments.at(-1) ? one.lastRecordBytes : 0)))
    .sort((one, other) => one.liveBytes - other.liveBytes);
}
