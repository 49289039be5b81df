// Computes ages from timestamps and the history of the clock that made them. Pure.
//
// The steps divide the history into periods, in each of which the clock ran continuously. A timestamp belongs to the
// latest period that has shown it, and moves with every later step. Wherever that is ambiguous, it gets the lower age,
// so data may expire late but not early.

import { at } from './at.js';

export interface ClockStep {
  /** The wall-clock time at which the step was detected. */
  readonly atMs: number;
  /** Negative if the clock was set back. */
  readonly byMs: number;
  /** The step occurred at most this long before it was detected. Default 0. */
  readonly withinMs?: number;
  /** The start of the process, on the clock before the step. Older timestamps may come from a clock that was correct. */
  readonly lowestMs?: number;
  /** @internal How much of a backward step may undo a jump before `lowestMs` that no process saw. Default: all of it. */
  readonly undoesMs?: number;
  /**
   * @internal Absent for a step that a running process saw.
   *
   *   - `start`: the clock changed between two runs.
   *   - `gap`: a long time between two runs, which is either downtime or a clock that is ahead.
   *   - `substitute`: from an unset clock to the time that stands in for it.
   *   - `foreign`: a forward step of another clock, which moves only the timestamps that can have preceded it.
   */
  readonly kind?: 'start' | 'gap' | 'substitute' | 'foreign';
}

/** No release is older, so a correct clock cannot be earlier. */
export const CLOCK_SET_FROM_MS = Date.UTC(2026, 0, 1);
/** Smaller changes are ignored, because some systems report their uptime in whole seconds. */
export const STEP_MS_MIN = 2_000;
/**
 * A start that finds a gap of over `gapMs` may have a wrong clock. Sessions then get `durationMs` of uptime, in which NTP
 * can correct the clock. Retention disregards the gap for `retentionMs`, in which an operator can.
 */
export const STARTUP_GRACE = { gapMs: 3_600_000, durationMs: 600_000, retentionMs: 86_400_000 } as const;
/** How far a timestamp may be ahead of the clock that it belongs to, because of skew between nodes. */
export const CLOCK_SKEW_MS_MAX = 10_000;

/** The time at which a failed broker counts as stopped is in the future, but it is a timestamp of the present. */
const POSTDATED_MS_MAX = 15_000;

/** Returns what the clock would have read without the step. */
export const originOf = ({ atMs, byMs }: ClockStep): number => atMs - byMs;

/** Returns the sum of the steps since the clock read `stampMs`. */
export function steppedSince(history: readonly ClockStep[], stampMs: number, nowMs: number): number {
  if (history.length === 0) return 0;
  const steps = stepsUntil(history, nowMs);
  const isNear = (endMs: number) => stampMs - endMs <= STARTUP_GRACE.gapMs;
  let period = { end: steps.length, endMs: nowMs + POSTDATED_MS_MAX };
  let nearest = { start: -1, end: steps.length, endMs: Number.NEGATIVE_INFINITY };
  for (let i = steps.length - 1; i >= -1; i--) {
    const step = steps[i];
    if (step?.kind === 'foreign') continue;
    if (step === undefined || stampMs >= step.atMs - (step.byMs < 0 ? (step.withinMs ?? 0) : 0)) {
      // What a run has dated precedes the next start, so there is no allowance for skew at its end.
      const isShown = stampMs <= period.endMs + (endsRun(steps[period.end]) ? 0 : CLOCK_SKEW_MS_MAX);
      // A run that crashes has not stored its last readings.
      if (isShown || (isNear(period.endMs) && endsRun(steps[period.end]))) {
        // So a later period may have shown the timestamp too. Only the period that it directly follows is a better
        // explanation, and not if that one spans a jump which nobody saw.
        const isBetter = period.end === nearest.start && !precedesProcess(stampMs, steps[period.end]);
        if (isNear(nearest.endMs) && !isBetter) break;
        const ms = isShown ? moved(steps, i + 1, stampMs, nowMs) : movedFromBeyond(steps, period.end, stampMs, nowMs);
        return ms - stampMs;
      }
      if (period.endMs > nearest.endMs) nearest = { ...period, start: i };
    }
    if (step !== undefined) period = { end: i, endMs: originOf(step) };
  }
  return movedFromBeyond(steps, nearest.end, stampMs, nowMs) - stampMs;
}

const endsRun = (step: ClockStep | undefined): boolean => step?.kind === 'start' || step?.kind === 'gap';

const precedesProcess = (stampMs: number, step: ClockStep | undefined): boolean =>
  step !== undefined && step.byMs < 0 && stampMs < (step.lowestMs ?? stampMs);

/** An unset clock has not made the step to its substitute. */
function stepsUntil(steps: readonly ClockStep[], nowMs: number): readonly ClockStep[] {
  return nowMs >= CLOCK_SET_FROM_MS ? steps : steps.slice(0, steps.findLastIndex(({ atMs }) => atMs <= nowMs) + 1);
}

/** Moves a timestamp with the steps from index `from` on. */
function moved(steps: readonly ClockStep[], from: number, stampMs: number, nowMs: number): number {
  let laterMs = 0;
  for (let i = from; i < steps.length; i++) if (at(steps, i).kind !== 'foreign') laterMs += at(steps, i).byMs;
  let ms = stampMs;
  for (let i = from; i < steps.length; i++) {
    const { atMs, byMs, kind, lowestMs = ms, undoesMs = -byMs } = at(steps, i);
    if (kind === 'foreign') {
      const aheadMs = ms + byMs + laterMs - nowMs;
      // The local clock may be a little behind the corrected one. The timestamp is then as young as it can be.
      const isJustAhead = aheadMs <= STARTUP_GRACE.gapMs && byMs > 2 * STARTUP_GRACE.gapMs;
      if (ms < atMs && aheadMs <= CLOCK_SKEW_MS_MAX) ms += byMs;
      else if (ms < atMs && isJustAhead) ms += byMs - aheadMs;
      continue;
    }
    laterMs -= byMs;
    ms = byMs + (byMs < 0 && ms < lowestMs ? Math.min(ms + undoesMs, lowestMs) : ms);
  }
  return ms;
}

/**
 * Moves a timestamp that no period has shown, and that follows the period that the step at index `end` has ended. It
 * comes from the last minutes before a crash, or from a peer that made the step earlier or later.
 */
function movedFromBeyond(steps: readonly ClockStep[], end: number, stampMs: number, nowMs: number): number {
  const step = steps[end];
  if (step === undefined) return stampMs;
  const candidates = [stampMs];
  for (let i = 0; i < steps.length; i++) {
    const one = at(steps, i);
    if (i > end || (i === end && !endsRun(one))) candidates.push(moved(steps, i, stampMs, nowMs));
    // Correcting a clock expires nothing, so a timestamp that was in the future until then is as young as the step.
    const isSkipped = one.kind === undefined && skippedFromMs(one, steps[i - 1]) < stampMs && stampMs < one.atMs;
    const isLast = i === end && (endsRun(one) || stampMs - originOf(one) <= STARTUP_GRACE.gapMs);
    if (isSkipped || isLast) candidates.push(moved(steps, i, originOf(one), nowMs));
  }
  const past = candidates.filter((ms) => ms <= nowMs + CLOCK_SKEW_MS_MAX);
  return past.length > 0 ? Math.max(...past) : Math.min(...candidates);
}

/** A step that corrects a start behind the last reading skips no time up to that reading, which had already passed. */
function skippedFromMs(step: ClockStep, previous: ClockStep | undefined): number {
  const isReturn = previous?.kind === 'start' && originOf(previous) <= step.atMs;
  return isReturn ? Math.max(originOf(previous), originOf(step)) : originOf(step);
}

/** Returns the timestamp below which everything is older than `ageMs`. */
export function cutoffOf(steps: readonly ClockStep[], ageMs: number, nowMs: number): number {
  let cutoffMs = nowMs - ageMs;
  let limitMs = Number.POSITIVE_INFINITY;
  for (const step of stepsUntil(steps, nowMs).toReversed()) {
    const { atMs, byMs, kind, withinMs = 0, lowestMs = Number.NEGATIVE_INFINITY, undoesMs = -byMs } = step;
    // Storage dates its records by the unset clock, not by the substitute, so any of them may be from this period.
    if (kind === 'substitute') limitMs = Math.min(limitMs, originOf(step));
    if (cutoffMs >= atMs && kind === 'foreign') continue;
    if (cutoffMs >= atMs) break;
    limitMs = Math.min(limitMs, atMs - withinMs); // newer data can have timestamps from here on
    cutoffMs -= byMs;
    if (byMs < 0 && cutoffMs <= lowestMs) cutoffMs -= undoesMs;
  }
  return Math.min(cutoffMs, limitMs);
}
