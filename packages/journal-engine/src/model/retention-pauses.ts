// The time that a shard spent in a backup does not count toward its retention. Otherwise a restored backup that is
// older than the retention time would be deleted at startup. Record timestamps stay unchanged, so replay by time still
// works.

/** A period in Unix milliseconds. */
export interface RetentionPause {
  readonly fromMs: number;
  readonly toMs: number;
}

/**
 * Bounds the size of the shard record. After more restores than this, the oldest pauses are dropped and count toward
 * retention again.
 */
const PAUSES_MAX = 16;

/** Appends a pause. The result is ordered, without overlaps. */
export function withPause(pauses: readonly RetentionPause[], { fromMs, toMs }: RetentionPause): RetentionPause[] {
  const pause = { fromMs: Math.max(fromMs, pauses.at(-1)?.toMs ?? fromMs), toMs };
  return [...pauses, ...(pause.toMs > pause.fromMs ? [pause] : [])].slice(-PAUSES_MAX);
}

/** Returns the append time before which records have exceeded the retention time. */
export function retentionCutoff(nowMs: number, retentionMs: number, pauses: readonly RetentionPause[] = []): number {
  return pauses.reduceRight(
    (cutoffMs, { fromMs, toMs }) => (cutoffMs < toMs ? cutoffMs - (toMs - fromMs) : cutoffMs),
    nowMs - retentionMs,
  );
}
