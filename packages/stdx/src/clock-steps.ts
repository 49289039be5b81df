// Keeps the history of the wall clock, so that ages can be computed without its errors.
//
// Stored timestamps are always readings of the wall clock, so that users, peers and earlier versions understand them.
// Code that derives an age from one uses ageOf() or timeAgo() in clock.ts, which subtract the steps since then.
//
// A step is a change of the wall clock relative to the monotonic clock, less the time that the machine was suspended. A
// suspend and a frozen process count as age, like downtime. clock-restart.ts finds the steps between two runs.

import { CLOCK_SET_FROM_MS, type ClockStep, originOf, STARTUP_GRACE, STEP_MS_MIN } from './clock-ages.js';
import { type ClockRun, restarted, withStarts, withStep } from './clock-restart.js';
import { PeerClocks } from './peer-clocks.js';

export {
  CLOCK_SET_FROM_MS,
  CLOCK_SKEW_MS_MAX,
  type ClockStep,
  cutoffOf,
  originOf,
  STARTUP_GRACE,
  STEP_MS_MIN,
  steppedSince,
} from './clock-ages.js';
export type { ClockRun } from './clock-restart.js';

export interface StepSources {
  now(): number;
  wallTime(): number;
  /** Returns the total time that `now()` has missed because the machine was suspended, from an arbitrary origin. */
  suspendedMs(): number;
}

/** Retention disregards `gapMs` between runs for `leftMs` more of uptime. */
export interface RetentionGrace {
  readonly gapMs: number;
  readonly leftMs: number;
}

/** Bounds the history. The oldest steps are dropped, and then count as age. */
const STEPS_MAX = 64;
/** The interval between the writes of a run doubles up to this, so that a crash does not look like a gap. */
export const RUN_SAVE_INTERVAL_MS = { min: 60_000, max: STARTUP_GRACE.gapMs / 2 } as const;

const isGap = ({ kind }: ClockStep): boolean => kind === 'gap';

export class ClockSteps {
  /** @internal */
  readonly peers: PeerClocks;
  readonly #sources: StepSources;
  readonly #listeners = new Set<(step: ClockStep) => void>();
  readonly #changeListeners = new Set<() => void>();
  readonly #graceListeners = new Set<(grace: RetentionGrace) => void>();
  readonly #firstMs: number;
  #wallTime: () => number;
  #last: { readonly nowMs: number; readonly wallMs: number };
  #suspendedMs: number;
  /** The start of this process, on the clock as it is set now. */
  #lowestMs: number;
  /** The steps and gaps of this machine's clock. */
  #history: readonly ClockStep[] = [];
  /** With the steps that only peers have seen. */
  #withGaps: readonly ClockStep[] = [];
  #all: readonly ClockStep[] = [];
  /** On the monotonic clock. Set while there are gaps. */
  #graceEndsMs: number | undefined;
  #downtimeMs = Number.POSITIVE_INFINITY;
  #knowsLastRun = false;
  /** The run that restore() has continued, until the next one may have been stored. */
  #restoredRun: ClockRun | undefined;

  constructor(sources: StepSources) {
    this.#sources = sources;
    this.#wallTime = () => sources.wallTime();
    this.#last = { nowMs: sources.now(), wallMs: sources.wallTime() };
    this.#suspendedMs = sources.suspendedMs();
    this.#firstMs = this.#last.wallMs;
    this.#lowestMs = this.#last.wallMs;
    this.peers = new PeerClocks({
      now: () => sources.now(),
      wallTime: () => this.#wallTime(),
      onSkew: () => this.#notify(),
    });
  }

  /** The steps of this machine's clock, oldest first. */
  get own(): readonly ClockStep[] {
    return this.#history.filter((step) => !isGap(step));
  }

  /** Like `own`, with the steps that only peers have seen. */
  get all(): readonly ClockStep[] {
    return this.#all;
  }

  /** @internal Like `all`, with the gaps that retention still disregards. */
  get withGaps(): readonly ClockStep[] {
    return this.#graceLeftMs() > 0 ? this.#withGaps : this.#all;
  }

  /** @internal Undefined unless retention disregards a gap. */
  get grace(): RetentionGrace | undefined {
    const leftMs = this.#graceLeftMs();
    const gapMs = this.#history.filter(isGap).reduce((sum, { byMs }) => sum + byMs, 0);
    return leftMs > 0 ? { gapMs, leftMs } : undefined;
  }

  /** @internal Whether restore() has compared the clock with the end of the previous run. */
  get knowsLastRun(): boolean {
    return this.#knowsLastRun;
  }

  /** @internal Returns the arguments of restore() for the next process. */
  snapshot(): { readonly steps: readonly ClockStep[]; readonly run: ClockRun } {
    this.check();
    this.#restoredRun = undefined;
    const graceLeftMs = this.#graceLeftMs();
    const downtimeMs = this.#downtimeMs;
    const lowestMs = Math.floor(this.#lowestMs);
    // Before the first stored run, the clock can have jumped by at most the time since any clock was correct.
    const boundMs = Number.isFinite(downtimeMs) ? downtimeMs : Math.max(0, lowestMs - CLOCK_SET_FROM_MS);
    const run = { lastMs: Math.floor(this.#wallTime()), lowestMs, downtimeMs: boundMs, graceLeftMs };
    return { steps: this.#history, run };
  }

  /** Calls `listener` after each step, before the new time is used. Returns a function that removes the listener. */
  onStep(listener: (step: ClockStep) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** @internal Like onStep(), but also for the step of follow() and for a skewed peer: whenever ages may have changed. */
  onChange(listener: () => void): () => void {
    this.#changeListeners.add(listener);
    return () => this.#changeListeners.delete(listener);
  }

  /** @internal Calls `listener` when endGrace() has ended a grace. Returns a function that removes the listener. */
  onGraceEnded(listener: (grace: RetentionGrace) => void): () => void {
    this.#graceListeners.add(listener);
    return () => this.#graceListeners.delete(listener);
  }

  /** @internal Lets the gaps count as age at once, for a disk that is nearly full. Does nothing until someone records that. */
  endGrace(): void {
    const { grace } = this;
    if (grace === undefined || this.#graceListeners.size === 0) return;
    this.#dropGaps();
    for (const listener of this.#graceListeners) listener(grace);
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
    // Without a stored run, the start was measured from the last step. But that run lasted until the substitute's time.
    const start = this.#history.at(-1);
    if (!this.#knowsLastRun && start?.kind === 'start' && start.atMs < CLOCK_SET_FROM_MS && -byMs < start.byMs) {
      const longer = (step: ClockStep) => (step === start ? { ...start, byMs: -byMs } : step);
      this.#set(this.#history.map(longer), this.#withGaps.map(longer));
    }
    if (Math.abs(byMs) >= STEP_MS_MIN) this.#add({ atMs: wallMs, byMs, lowestMs: this.#lowestMs, kind: 'substitute' });
  }

  /**
   * Adds the history from before this process, and may be repeated. A peer's forward step applies if this clock has
   * passed it unobserved, for example while the node was down.
   */
  restore(own: readonly ClockStep[], ofPeers: readonly ClockStep[], run?: ClockRun): void {
    this.check();
    const wallMs = Math.floor(this.#wallTime());
    const history = run && run.lastMs === this.#restoredRun?.lastMs ? this.#history : this.#continued(own, run, wallMs);
    const merged = [...history];
    // This clock may be wrong too, so its last reading that was set only has to be past the middle of a step.
    const knownMs = [...history.map(originOf), wallMs].findLast((ms) => ms >= CLOCK_SET_FROM_MS) ?? wallMs;
    const hasPassed = ({ atMs, byMs }: ClockStep) => atMs - byMs / 2 <= knownMs;
    for (const step of ofPeers.toSorted((a, b) => b.byMs - a.byMs)) {
      if (step.byMs < 0 || !hasPassed(step) || isGap(step) || merged.some((known) => overlap(known, step))) continue;
      merged.splice(merged.findLastIndex(({ atMs }) => atMs < step.atMs) + 1, 0, { ...step, kind: 'foreign' });
    }
    this.#set(history, merged);
  }

  /** Returns the stored steps, those between the runs, and those that this process has seen. */
  #continued(own: readonly ClockStep[], run: ClockRun | undefined, wallMs: number): ClockStep[] {
    const stored = run ? own : withStarts(own);
    const observed = this.#history.filter((step) => !stored.some((other) => isSameStep(step, other)));
    const sum = (steps: readonly ClockStep[]) => steps.reduce((ms, { byMs }) => ms + byMs, 0);
    const unsteppedMs = wallMs - sum(observed.filter((step) => !isGap(step))); // as the clock was set at the start
    // A known gap is not added again. But it may be the longer downtime of another data directory, which is no step back.
    const nowMs = Math.max(wallMs - sum(observed), Math.min(unsteppedMs, run?.lastMs ?? unsteppedMs));
    const atMs = Math.min(nowMs, ...observed.slice(0, 1).map(originOf));
    let state = restarted(stored, run, { nowMs, atMs, withinMs: Math.max(0, atMs - this.#firstMs) });
    for (const step of observed)
      state = step.kind ? { ...state, steps: [...state.steps, step] } : withStep(state, step);
    this.#downtimeMs = state.downtimeMs;
    this.#graceEndsMs ??=
      this.#sources.now() + (run && stored.some(isGap) ? run.graceLeftMs : STARTUP_GRACE.retentionMs);
    this.#restoredRun = run;
    this.#knowsLastRun ||= run !== undefined;
    return [...state.steps];
  }

  #add(step: ClockStep): void {
    this.#lowestMs += step.byMs;
    const after = (steps: readonly ClockStep[]) => withStep({ steps, downtimeMs: this.#downtimeMs }, step);
    const { steps, downtimeMs } = after(this.#history);
    this.#set(steps, after(this.#withGaps).steps);
    this.#downtimeMs = downtimeMs;
    this.#notify();
  }

  #notify(): void {
    for (const listener of this.#changeListeners) listener();
  }

  #graceLeftMs(): number {
    if (this.#graceEndsMs === undefined) return 0;
    const leftMs = Math.ceil(this.#graceEndsMs - this.#sources.now());
    if (leftMs <= 0) this.#dropGaps();
    return Math.max(0, leftMs);
  }

  #dropGaps(): void {
    this.#set(this.own, this.#all);
  }

  #set(history: readonly ClockStep[], withPeers: readonly ClockStep[]): void {
    this.#history = bounded(history);
    this.#withGaps = bounded(withPeers);
    this.#all = this.#withGaps.filter((step) => !isGap(step));
    if (!this.#history.some(isGap)) this.#graceEndsMs = undefined;
  }
}

/** Drops the oldest steps. The correction of a start goes with it, because alone it would seem to skip older data. */
function bounded(steps: readonly ClockStep[]): readonly ClockStep[] {
  const excess = Math.max(0, steps.length - STEPS_MAX);
  return steps.slice(steps[excess - 1]?.kind === 'start' ? excess + 1 : excess);
}

/** A later step may shrink a gap. */
export function isSameStep(a: ClockStep, b: ClockStep): boolean {
  return a.atMs === b.atMs && (a.byMs === b.byMs || (isGap(a) && isGap(b)));
}

/** Returns whether two forward steps skipped much of the same time. A far larger step has corrected another error. */
function overlap(a: ClockStep, b: ClockStep): boolean {
  return (
    a.byMs > 0 &&
    !isGap(a) &&
    2 * (Math.min(a.atMs, b.atMs) - Math.max(originOf(a), originOf(b))) > Math.max(a.byMs, b.byMs)
  );
}
