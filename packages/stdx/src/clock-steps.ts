// Detects steps of the wall clock, and computes ages without them.
//
// Stored timestamps are always readings of the wall clock, so that users, peers and earlier versions understand them.
// Code that derives an age from one uses ageOf() or timeAgo() in clock.ts, which subtract the steps since then.
//
//   - A step is a change of the wall clock relative to the monotonic clock, less the time that the machine was
//     suspended. A suspend and a frozen process count as age, like downtime.
//   - After a backward step the clock repeats its readings. A timestamp that fits both sides of a step gets the lower
//     age, so data may expire late but not early.

import { at } from './at.js';

export interface ClockStep {
  /** The wall-clock time at which the step was detected. */
  readonly atMs: number;
  /** Negative if the clock was set back. */
  readonly byMs: number;
  /** The step occurred at most this long before it was detected. Default 0. */
  readonly withinMs?: number;
  /** The lowest reading of the process before the step. Older timestamps may come from a clock that was correct. */
  readonly lowestMs?: number;
}

export interface StepSources {
  now(): number;
  wallTime(): number;
  /** Returns the total time that `now()` has missed because the machine was suspended, from an arbitrary origin. */
  suspendedMs(): number;
}

/** No release is older, so a correct clock cannot be earlier. */
export const CLOCK_SET_FROM_MS = Date.UTC(2026, 0, 1);
/** Smaller changes are ignored, because some systems report their uptime in whole seconds. */
export const STEP_MS_MIN = 2_000;
/**
 * A start that finds a gap of over `gapMs` may have a wrong clock. For `durationMs`, age limits delete only what was due
 * before the gap, so that NTP can correct the clock.
 */
export const STARTUP_GRACE = { gapMs: 3_600_000, durationMs: 600_000 } as const;
/** How far a timestamp may be ahead of the clock that it belongs to, because of skew between nodes. */
export const CLOCK_SKEW_MS_MAX = 10_000;
/** Bounds the history. The oldest steps are dropped, and then count as age. */
const STEPS_MAX = 64;

export class ClockSteps {
  readonly #sources: StepSources;
  readonly #listeners = new Set<(step: ClockStep) => void>();
  readonly #changeListeners = new Set<() => void>();
  #wallTime: () => number;
  #last: { readonly nowMs: number; readonly wallMs: number };
  #suspendedMs: number;
  #lowestMs: number;
  #own: readonly ClockStep[] = [];
  #all: readonly ClockStep[] = [];

  constructor(sources: StepSources) {
    this.#sources = sources;
    this.#wallTime = () => sources.wallTime();
    this.#last = { nowMs: sources.now(), wallMs: sources.wallTime() };
    this.#suspendedMs = sources.suspendedMs();
    this.#lowestMs = this.#last.wallMs;
  }

  /** The steps of this machine's clock, oldest first. */
  get own(): readonly ClockStep[] {
    return this.#own;
  }

  /** Like `own`, with the steps that only peers have seen. */
  get all(): readonly ClockStep[] {
    return this.#all;
  }

  /** Calls `listener` after each step, before the new time is used. Returns a function that removes the listener. */
  onStep(listener: (step: ClockStep) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** @internal Like onStep(), but also for the step of follow(), which changes no reading of this clock. */
  onChange(listener: () => void): () => void {
    this.#changeListeners.add(listener);
    return () => this.#changeListeners.delete(listener);
  }

  /** Compares the clocks, and records a step if there was one. */
  check(): void {
    const sources = this.#sources;
    const nowMs = sources.now();
    const wallMs = this.#wallTime();
    if (sources.now() - nowMs > STEP_MS_MIN / 2) return; // the process was frozen between the two readings
    const withinMs = Math.ceil(nowMs - this.#last.nowMs);
    const jumpMs = wallMs - this.#last.wallMs - withinMs;
    this.#last = { nowMs, wallMs };
    if (Math.abs(jumpMs) < STEP_MS_MIN) return;
    const suspendedBeforeMs = this.#suspendedMs;
    this.#suspendedMs = sources.suspendedMs();
    const sleptMs = Math.min(this.#suspendedMs - suspendedBeforeMs, jumpMs);
    const byMs = Math.round(sleptMs < STEP_MS_MIN ? jumpMs : jumpMs - sleptMs);
    if (Math.abs(byMs) < STEP_MS_MIN) return;
    const step = { atMs: wallMs, byMs, withinMs, lowestMs: this.#lowestMs };
    this.#add(step);
    for (const listener of this.#listeners) listener(step);
  }

  /** Watches a clock that substitutes a later time while this one is not set. The difference counts as a step. */
  follow(substitute: { wallTime(): number }): void {
    this.check();
    const nowMs = this.#sources.now();
    const wallMs = substitute.wallTime();
    const byMs = wallMs - this.#last.wallMs;
    this.#wallTime = () => substitute.wallTime();
    this.#last = { nowMs, wallMs };
    if (byMs >= STEP_MS_MIN) this.#add({ atMs: wallMs, byMs });
  }

  /**
   * Adds the history from before this process. A peer's forward step applies if this clock has passed it unobserved,
   * for example while the node was down.
   */
  restore(own: readonly ClockStep[], ofPeers: readonly ClockStep[]): void {
    const nowMs = this.#wallTime();
    const observed = this.#own.filter((step) => !own.some((other) => originOf(step) === originOf(other)));
    this.#own = endingBy([...own, ...observed].slice(-STEPS_MAX), nowMs);
    const all = [...this.#own];
    for (const step of ofPeers.toSorted((a, b) => b.byMs - a.byMs)) {
      if (step.byMs < 0 || step.atMs > nowMs || all.some((known) => overlap(known, step))) continue;
      all.splice(all.findLastIndex(({ atMs }) => atMs < step.atMs) + 1, 0, step);
    }
    this.#all = all.slice(-STEPS_MAX);
  }

  #add(step: ClockStep): void {
    this.#lowestMs = Math.min(this.#lowestMs, step.atMs);
    this.#own = [...this.#own, step].slice(-STEPS_MAX);
    this.#all = [...this.#all, step].slice(-STEPS_MAX);
    for (const listener of this.#changeListeners) listener();
  }
}

export function isSameStep(a: ClockStep, b: ClockStep): boolean {
  return a.atMs === b.atMs && a.byMs === b.byMs;
}

const originOf = ({ atMs, byMs }: ClockStep): number => atMs - byMs;

/**
 * A step to a time that is still ahead counts as undone. But a clock that is set has not returned to an unset time, so
 * such a step ends at `nowMs` instead. Otherwise the data of the unset clock would be decades old. A step before a
 * later boot with an unset clock only seems to be ahead, and stays as it is.
 */
function endingBy(steps: readonly ClockStep[], nowMs: number): ClockStep[] {
  let sumMs = 0;
  const shortened = steps.toReversed().map((step) => {
    const aheadMs = step.atMs + sumMs - Math.floor(nowMs);
    const isUndone = aheadMs > CLOCK_SKEW_MS_MAX;
    if (isUndone && (originOf(step) >= CLOCK_SET_FROM_MS || nowMs - sumMs < CLOCK_SET_FROM_MS)) return step;
    const valid = isUndone ? { ...step, atMs: step.atMs - aheadMs, byMs: step.byMs - aheadMs } : step;
    sumMs += valid.byMs;
    return valid;
  });
  return shortened.reverse();
}

/** Returns whether two forward steps skipped some of the same time. */
function overlap(a: ClockStep, b: ClockStep): boolean {
  return a.byMs > 0 && a.atMs - a.byMs < b.atMs && b.atMs - b.byMs < a.atMs;
}

/** Returns the sum of the steps since the clock read `stampMs`. */
export function steppedSince(steps: readonly ClockStep[], stampMs: number, nowMs: number): number {
  const latestMs = nowMs + CLOCK_SKEW_MS_MAX;
  let sumMs = 0;
  for (let i = steps.length - 1; i >= 0; i--) {
    const { atMs, byMs, withinMs = 0, lowestMs = 0 } = at(steps, i);
    if (atMs + sumMs > latestMs) continue; // the step was undone while the process was down
    if (byMs > 0) {
      // A timestamp in the skipped time comes from a peer. It precedes the step unless that puts it in the future.
      if (stampMs >= atMs || stampMs + sumMs + byMs > latestMs) break;
      sumMs += byMs;
    } else if (stampMs >= atMs - withinMs && stampMs + sumMs <= latestMs) break;
    else if (stampMs >= lowestMs && steps.some((one, n) => n <= i && stampMs <= one.atMs - one.byMs)) sumMs += byMs;
  }
  return sumMs;
}

/** Returns the timestamp below which everything is older than `ageMs`. */
export function cutoffOf(steps: readonly ClockStep[], ageMs: number, nowMs: number): number {
  let sumMs = 0;
  let limitMs = Number.POSITIVE_INFINITY;
  for (const { atMs, byMs, withinMs = 0, lowestMs = 0 } of endingBy(steps, nowMs).toReversed()) {
    if (atMs + sumMs > nowMs + CLOCK_SKEW_MS_MAX) continue;
    if (nowMs - ageMs - sumMs >= atMs) break;
    limitMs = Math.min(limitMs, atMs - withinMs); // newer data can have timestamps from here on
    if (byMs > 0 || nowMs - ageMs - sumMs - byMs >= lowestMs) sumMs += byMs;
  }
  return Math.min(nowMs - ageMs - sumMs, limitMs);
}
