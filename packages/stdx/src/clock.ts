// An injectable clock.
//
// All code that waits or reads the time takes a Clock, so that a whole cluster can run deterministically on a
// ManualClock in one thread. `systemClock` is the only code in the repository that uses the real timers.

import { uptime } from 'node:os';
import timers from 'node:timers';
import { assert } from './assert.js';
import { ClockSteps, cutoffOf, steppedSince } from './clock-steps.js';
import { type Duration, milliseconds } from './duration.js';

/**
 * Captured at load time, because fake timers in tests replace the global function. Event-loop iterations must continue
 * while time is frozen.
 */
const { setImmediate: inLaterTurn } = timers;

export interface Timer {
  /** Cancels the timer. Does nothing if it has already fired or been cancelled. */
  cancel(): void;
  /** By how much a ManualClock has postponed a deferrable timer. Default 0. */
  readonly deferredMs?: number;
}

export interface Clock {
  /**
   * Returns monotonic milliseconds from an arbitrary origin, for durations and deadlines. May not advance while the
   * machine is suspended (dual-clock-timestamp.ts).
   */
  now(): number;
  /**
   * Returns whole milliseconds since the Unix epoch, for displayed and persisted times. May jump in either direction.
   * Use ageOf() or timeAgo() to compare it with an earlier reading.
   */
  wallTime(): number;
  /** The steps of wallTime(). Without them, a step counts as elapsed time. */
  readonly steps?: ClockSteps | undefined;
  /**
   * Calls `fire` once after at least `delayMs`. Supports delays above 2^31-1 ms. Periodic work passes `aligned` or
   * `coarse`, which let the timer fire up to 500 or 750 ms early, together with the others. Each wake-up of an idle
   * process is expensive. `deferrable` is `aligned`, for housekeeping that ManualClock.advanceAndSettle() may postpone.
   */
  setTimer(delayMs: number, fire: () => void, timing?: 'aligned' | 'coarse' | 'deferrable'): Timer;
  /** Calls `fire` once in a later event-loop phase, after the callbacks that are already queued. */
  setImmediate(fire: () => void): void;
  /** Keeps the process from exiting until the result is called, which timers do not. A test's clock omits it. */
  readonly keepAlive?: (() => () => void) | undefined;
}

/** Returns what the clock, as it is set now, would have read at the moment when it read `stampMs`. */
export function rebased(clock: Clock, stampMs: number): number {
  const nowMs = clock.wallTime(); // first, because a reading detects steps
  return nowMs - ageAt(nowMs, stampMs, clock.steps, 'all');
}

/** Returns the time since the wall clock read `stampMs`. Downtime counts, and steps of the clock do not. */
export function ageOf(clock: Clock, stampMs: number): number {
  return ageAt(clock.wallTime(), stampMs, clock.steps, 'all');
}

/** @internal Like ageOf(), for an age limit of the server. A long gap between two runs counts only after its grace. */
export function retentionAgeOf(clock: Clock, stampMs: number): number {
  return ageAt(clock.wallTime(), stampMs, clock.steps, 'withGaps');
}

/** @internal Like ageOf(), for a Message Expiry Interval. A single peer whose clock is behind does not lower it. */
export function expiryAgeOf(clock: Clock, stampMs: number): number {
  const nowMs = clock.wallTime();
  const localMs = nowMs - stampMs - steppedSince(clock.steps?.all ?? [], stampMs, nowMs);
  return clock.steps?.peers.ageOf(stampMs, localMs, 'majority') ?? localMs;
}

function ageAt(nowMs: number, stampMs: number, steps: ClockSteps | undefined, which: 'all' | 'withGaps'): number {
  if (steps === undefined) return nowMs - stampMs;
  return steps.peers.ageOf(stampMs, nowMs - stampMs - steppedSince(steps[which], stampMs, nowMs));
}

/**
 * Returns the timestamp below which everything is older than `ageMs`, for retention. Steps of the clock do not count,
 * nor does the skew between nodes. A gap of over an hour between two runs counts only after a day of uptime.
 */
export function timeAgo(clock: Clock, ageMs: number): number {
  const nowMs = clock.wallTime();
  const ofPeers = clock.steps?.peers.shownWithin(ageMs).map(({ fromMs }) => fromMs) ?? [];
  return Math.min(cutoffOf(clock.steps?.withGaps ?? [], ageMs, nowMs), ...ofPeers);
}

/** Node.js timer delays are 32-bit, and a longer timer would fire immediately. Longer delays are therefore chained. */
const LONGEST_NODE_DELAY_MS = 2 ** 31 - 1;

class NodeTimer implements Timer {
  #handle: NodeJS.Timeout | undefined;

  constructor(delayMs: number, fire: () => void) {
    this.#arm(Math.max(0, delayMs), fire);
  }

  #arm(remainingMs: number, fire: () => void): void {
    const step = Math.min(remainingMs, LONGEST_NODE_DELAY_MS);
    this.#handle = setTimeout(() => {
      if (remainingMs > step) this.#arm(remainingMs - step, fire);
      else fire();
    }, step);
    // A pending timer never keeps the process alive. Only sockets and servers do.
    this.#handle.unref();
  }

  cancel(): void {
    // Node keeps a list for each duration. It deletes an empty one early only if the cleared timer is referenced.
    clearTimeout(this.#handle?.ref());
  }
}

/** The interval at which `aligned` timers fire. */
export const ALIGNED_MS = 500;
const ALIGNMENT_MS = { aligned: ALIGNED_MS, coarse: 750, deferrable: ALIGNED_MS };
/** Reads the clock of Node's timers, which counts whole milliseconds. */
const timerMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);
/** Differs between processes, so that the nodes of one machine are not in step. */
const phaseMs = timerMs() % ALIGNMENT_MS.coarse;

/** Shortens a delay so that it ends at a multiple of `stepMs`. */
function aligned(delayMs: number, stepMs: number): number {
  if (delayMs < stepMs) return delayMs;
  const excessMs = (timerMs() + delayMs - phaseMs) % stepMs;
  // The previous timer of a series may have fired a millisecond early.
  return excessMs >= stepMs - 1 ? delayMs - excessMs + stepMs : delayMs - excessMs;
}

/** Returns the latest time at which `aligned` timers were due. A schedule that starts there shares their wake-ups. */
export function lastAlignedMs(clock: Clock): number {
  if (clock !== systemClock) return clock.now();
  return clock.now() - ((Number(process.hrtime.bigint()) / 1e6 + 2 * ALIGNED_MS - phaseMs) % ALIGNED_MS);
}

const STEP_CHECK_MS = 1_000;

/** Also checks on a timer while anyone listens, because an idle process may not read the clock. */
class SystemClockSteps extends ClockSteps {
  override onStep(listener: Parameters<ClockSteps['onStep']>[0]): () => void {
    const stop = super.onStep(listener);
    const schedule = (): NodeJS.Timeout => timers.setTimeout(check, aligned(STEP_CHECK_MS, ALIGNED_MS)).unref();
    const check = (): void => {
      timer = schedule();
      this.check();
    };
    let timer = schedule();
    return () => {
      timers.clearTimeout(timer);
      stop();
    };
  }
}

const systemSteps = new SystemClockSteps({
  now: () => performance.now(),
  wallTime: () => Date.now(),
  suspendedMs: () => {
    try {
      return uptime() * 1000 - performance.now(); // the uptime includes suspends
    } catch {
      return 0; // a sandbox hides the uptime, so a suspend looks like a step
    }
  },
});
let checkedAtMs = Date.now();

export const systemClock: Clock = {
  now: () => performance.now(),
  wallTime: () => {
    const ms = Date.now();
    if (Math.abs(ms - checkedAtMs) > STEP_CHECK_MS) {
      checkedAtMs = ms;
      systemSteps.check();
    }
    return ms;
  },
  steps: systemSteps,
  setTimer: (delayMs, fire, timing) => new NodeTimer(timing ? aligned(delayMs, ALIGNMENT_MS[timing]) : delayMs, fire),
  setImmediate: (fire) => {
    inLaterTurn(fire);
  },
  keepAlive: () => {
    const timer = timers.setInterval(() => {}, LONGEST_NODE_DELAY_MS);
    return () => timers.clearInterval(timer);
  },
};

/** Keeps the process from exiting, as a socket does, until the result is called. Does nothing for a test's clock. */
export function keepProcessAlive(clock: Clock): () => void {
  return clock.keepAlive?.() ?? (() => {});
}

/** Keeps the process alive until `work` settles. Between two attempts, a remote call has only a timer. */
export function keepProcessAliveFor<T>(clock: Clock, work: Promise<T>): Promise<T> {
  const release = keepProcessAlive(clock);
  work.then(release, release);
  return work;
}

/** In an advance of at least `msMin`, a deferrable timer fires about `rounds` times, and as usual within the margins. */
const LONG_ADVANCE = { msMin: 3_600_000, marginMs: 120_000, rounds: 200 };

interface PendingTimer {
  readonly dueMs: number;
  readonly order: number;
  readonly fire: () => void;
  cancelled: boolean;
}

/**
 * A clock for tests that advances only on request. Timers fire in order of due time, then in creation order. While a
 * timer fires, now() returns its due time.
 */
export class ManualClock implements Clock {
  readonly steps: ClockSteps;
  #nowMs: number;
  #wallOriginMs: number;
  #suspendedMs = 0;
  #order = 0;
  #timers: PendingTimer[] = [];
  #longAdvance: { readonly fromMs: number; readonly untilMs: number } | undefined;

  constructor(options: { readonly startMs?: number; readonly wallTimeMs?: number } = {}) {
    this.#nowMs = options.startMs ?? 0;
    this.#wallOriginMs = (options.wallTimeMs ?? Date.UTC(2026, 0, 1)) - this.#nowMs;
    // ClockSteps reads the time at once, when the fields of a subclass that overrides now() do not exist yet.
    let isConstructed = false;
    this.steps = new ClockSteps({
      now: () => (isConstructed ? this.now() : this.#nowMs),
      wallTime: () => (isConstructed ? this.wallTime() : Math.floor(this.#wallOriginMs + this.#nowMs)),
      suspendedMs: () => this.#suspendedMs,
    });
    isConstructed = true;
  }

  now(): number {
    return this.#nowMs;
  }

  wallTime(): number {
    return Math.floor(this.#wallOriginMs + this.#nowMs);
  }

  /** Steps the wall clock without affecting now(). The step ages nothing: use suspend() to simulate downtime. */
  setWallTime(wallTimeMs: number): void {
    this.steps.check();
    this.#wallOriginMs = wallTimeMs - this.#nowMs;
    this.steps.check();
  }

  setTimer(delayMs: number, fire: () => void, timing?: 'aligned' | 'coarse' | 'deferrable'): Timer {
    const deferredMs = timing === 'deferrable' ? Math.max(0, this.#deferralMs() - delayMs) : 0;
    const timer: PendingTimer = {
      dueMs: this.#nowMs + Math.max(0, delayMs) + deferredMs,
      order: this.#order++,
      fire,
      cancelled: false,
    };
    this.#timers.push(timer);
    return {
      deferredMs,
      cancel: () => {
        timer.cancelled = true;
        this.#timers = this.#timers.filter((other) => other !== timer);
      },
    };
  }

  #deferralMs(): number {
    if (this.#longAdvance === undefined) return 0;
    const { fromMs, untilMs } = this.#longAdvance;
    const { marginMs, rounds } = LONG_ADVANCE;
    if (this.#nowMs < fromMs + marginMs) return 0;
    return Math.min(Math.floor((untilMs - fromMs) / rounds), untilMs - marginMs - this.#nowMs);
  }

  /** Uses the real event loop. Only the passage of time is simulated. */
  setImmediate(fire: () => void): void {
    inLaterTurn(fire);
  }

  /** The number of pending timers. */
  get pendingTimers(): number {
    return this.#timers.length;
  }

  /** The monotonic time at which the next timer is due. */
  get nextDueMs(): number | undefined {
    return this.#earliest()?.dueMs;
  }

  /** Advances the time and synchronously fires the timers that become due. */
  advance(by: Duration): void {
    const byMs = milliseconds(by);
    assert(byMs >= 0, 'time only moves forward');
    const untilMs = this.#nowMs + byMs;
    for (let next = this.#earliest(); next && next.dueMs <= untilMs; next = this.#earliest()) {
      const timer = next;
      this.#timers = this.#timers.filter((other) => other !== timer);
      this.#nowMs = Math.max(this.#nowMs, timer.dueMs);
      timer.fire();
    }
    this.#nowMs = untilMs;
  }

  /** Simulates a paused process: advances the time first, and then fires all overdue timers late. */
  standStill(duration: Duration): void {
    const byMs = milliseconds(duration);
    assert(byMs >= 0, 'time only moves forward');
    this.#nowMs += byMs;
    this.advance(0);
  }

  /** Simulates a suspended machine, for which only the wall clock advances. Stored data ages by that time. */
  suspend(duration: Duration): void {
    const byMs = milliseconds(duration);
    assert(byMs >= 0, 'time only moves forward');
    this.#wallOriginMs += byMs;
    this.#suspendedMs += byMs;
    this.steps.check();
  }

  /**
   * Like advance(), but lets promises and one event-loop iteration run after every timer. Over an hour or more,
   * deferrable timers fire less often.
   */
  async advanceAndSettle(by: Duration): Promise<void> {
    const byMs = milliseconds(by);
    assert(byMs >= 0, 'time only moves forward');
    const untilMs = this.#nowMs + byMs;
    if (byMs >= LONG_ADVANCE.msMin) this.#longAdvance = { fromMs: this.#nowMs, untilMs };
    await settleTurn();
    for (let next = this.#earliest(); next && next.dueMs <= untilMs; next = this.#earliest()) {
      this.advance(Math.max(0, next.dueMs - this.#nowMs));
      await settleTurn();
    }
    this.advance(Math.max(0, untilMs - this.#nowMs));
    await settleTurn();
  }

  #earliest(): PendingTimer | undefined {
    let earliest: PendingTimer | undefined;
    for (const timer of this.#timers) {
      if (timer.cancelled) continue;
      if (
        !earliest ||
        timer.dueMs < earliest.dueMs ||
        (timer.dueMs === earliest.dueMs && timer.order < earliest.order)
      ) {
        earliest = timer;
      }
    }
    return earliest;
  }
}

/** Runs all queued promises and next-tick callbacks, and one event-loop iteration. */
function settleTurn(): Promise<void> {
  return new Promise((resolve) => {
    inLaterTurn(resolve);
  });
}
