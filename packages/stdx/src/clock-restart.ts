// Explains the difference between the last stored reading of a clock and its first reading in the next run. Pure.
//
//   - A clock that is behind its last reading was set back.
//   - A clock that was set back, and starts beyond the time that it had shown before, was corrected.
//   - Any other difference is downtime. But a long gap may be a clock that is ahead.

import {
  CLOCK_SET_FROM_MS,
  CLOCK_SKEW_MS_MAX,
  type ClockStep,
  originOf,
  STARTUP_GRACE,
  STEP_MS_MIN,
} from './clock-ages.js';

/** What a process stores for the next one, beside its steps. */
export interface ClockRun {
  /** The last reading. */
  readonly lastMs: number;
  /** The start of the process, on the clock as it is set at `lastMs`. */
  readonly lowestMs: number;
  /** The time between all earlier runs. No jump that a later step undoes can have been larger. */
  readonly downtimeMs: number;
  /** The uptime for which retention still disregards the gaps. */
  readonly graceLeftMs: number;
}

export interface Restart {
  readonly steps: readonly ClockStep[];
  readonly downtimeMs: number;
}

/** Returns `steps` with those of a start at `nowMs`. Without a stored run, the last step is the last known reading. */
export function restarted(
  steps: readonly ClockStep[],
  run: ClockRun | undefined,
  { nowMs, ...start }: Pick<ClockStep, 'atMs' | 'withinMs'> & { readonly nowMs: number },
): Restart {
  const last = steps.at(-1);
  const before = { steps, downtimeMs: run?.downtimeMs ?? Number.POSITIVE_INFINITY };
  const known = run ?? (last && runUntil(last));
  if (known === undefined) return before;
  const jumpMs = nowMs - known.lastMs;
  if (jumpMs <= -STEP_MS_MIN)
    return withStep(before, { ...start, byMs: jumpMs, lowestMs: known.lowestMs, kind: 'start' });
  if (run === undefined || jumpMs < STEP_MS_MIN) return before;
  const correctedMs = correctionOf(steps, run.lastMs, nowMs);
  const gapMs = jumpMs - correctedMs;
  const added: ClockStep[] = [];
  if (correctedMs >= STEP_MS_MIN) added.push({ atMs: start.atMs - gapMs, byMs: correctedMs, kind: 'start' });
  if (gapMs > STARTUP_GRACE.gapMs) added.push({ atMs: start.atMs, byMs: gapMs, kind: 'gap' });
  return { steps: [...steps, ...added], downtimeMs: run.downtimeMs + gapMs };
}

const runUntil = ({ atMs, byMs, lowestMs = atMs - byMs }: ClockStep): Pick<ClockRun, 'lastMs' | 'lowestMs'> => ({
  lastMs: atMs,
  lowestMs: lowestMs + byMs,
});

/** After a start with a clock that was behind, its error is unknown, so the whole difference may be the correction. */
function correctionOf(steps: readonly ClockStep[], lastMs: number, nowMs: number): number {
  let behindMs = 0;
  let correctedMs = 0;
  for (const step of steps.toReversed()) {
    if (step.kind === 'gap' || step.kind === 'foreign') continue;
    behindMs -= step.byMs;
    const hasReturned = step.byMs < 0 && lastMs < originOf(step) && originOf(step) <= nowMs + CLOCK_SKEW_MS_MAX;
    if (hasReturned && behindMs > 0) correctedMs = Math.max(correctedMs, step.kind === 'start' ? nowMs : behindMs);
  }
  return Math.min(correctedMs, nowMs - lastMs);
}

/** Adds a step. A backward step may undo a clock that started ahead, so the latest downtime then shrinks by it. */
export function withStep({ steps, downtimeMs }: Restart, step: ClockStep): Restart {
  if (step.byMs > 0) return { steps: [...steps, step], downtimeMs };
  const isUnsetAtStart = step.kind === 'start' && step.atMs < CLOCK_SET_FROM_MS; // which corrects nothing
  const undoesMs = isUnsetAtStart ? 0 : Math.min(-step.byMs, downtimeMs);
  let leftMs = undoesMs;
  const kept = steps.toReversed().flatMap((one) => {
    if (one.kind !== 'gap') return one;
    const byMs = one.byMs - leftMs;
    leftMs = Math.max(0, -byMs);
    return byMs > STARTUP_GRACE.gapMs ? { ...one, byMs } : [];
  });
  return { steps: [...kept.reverse(), { ...step, undoesMs }], downtimeMs: downtimeMs - undoesMs };
}

/**
 * Completes a history that release 0.15.0 or an earlier one has stored. It lacks the changes between runs, so a step may
 * begin before the previous one.
 */
export function withStarts(stored: readonly ClockStep[]): readonly ClockStep[] {
  return stored.flatMap((step, i): ClockStep[] => {
    if (step.byMs > 0 && originOf(step) < CLOCK_SET_FROM_MS) return [{ ...step, kind: 'foreign' }];
    const previous = stored[i - 1];
    const atMs = originOf(step);
    if (previous === undefined || atMs > previous.atMs - CLOCK_SKEW_MS_MAX) return [step];
    const withinMs = Math.max(0, atMs - (step.lowestMs ?? atMs));
    return [{ atMs, byMs: atMs - previous.atMs, withinMs, lowestMs: runUntil(previous).lowestMs, kind: 'start' }, step];
  });
}
