// The time that a shard spent in a backup does not count toward its retention. Otherwise a restored backup that is
// older than the retention time would be deleted at startup. Record timestamps stay unchanged, so replay by time still
// works.

import { type ClockStep, cutoffOf } from '@robustmq/stdx/clock-steps';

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

/** Returns the append time before which records have exceeded the retention time. A pause counts like a clock step. */
export function retentionCutoff(
  nowMs: number,
  retentionMs: number,
  pauses: readonly RetentionPause[] = [],
  clockSteps: readonly ClockStep[] = [],
): number {
  const steps = [...clockSteps];
  for (const { fromMs, toMs } of pauses)
    steps.splice(steps.findLastIndex(({ atMs }) => atMs < toMs) + 1, 0, { atMs: toMs, byMs: toMs - fromMs });
  return cutoffOf(steps, retentionMs, nowMs);
}
