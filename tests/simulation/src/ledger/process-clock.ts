// The clock of one process. It detects steps like the system clock, and can skip days without running their timers.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { ClockSteps } from '@robustmq/stdx/clock-steps';

interface PendingTimer {
  readonly dueMs: number;
  readonly fire: () => void;
  scheduled?: Timer;
}

/** Keeps a timer from firing early through the rounding of large times. */
const ROUNDING_MS = 1e-3;

export class ProcessClock implements Clock {
  readonly steps: ClockSteps;
  readonly #base: Clock;
  readonly #wallOffsetMs: () => number;
  readonly #timers = new Set<PendingTimer>();
  #skippedMs = 0;

  constructor(base: Clock, wallOffsetMs: () => number) {
    this.#base = base;
    this.#wallOffsetMs = wallOffsetMs;
    this.steps = new ClockSteps({ now: () => this.now(), wallTime: () => this.wallTime(), suspendedMs: () => 0 });
  }

  now(): number {
    return this.#base.now() + this.#skippedMs;
  }

  wallTime(): number {
    return this.#base.wallTime() + this.#wallOffsetMs();
  }

  setTimer(delayMs: number, fire: () => void): Timer {
    const timer: PendingTimer = { dueMs: this.now() + delayMs, fire };
    this.#timers.add(timer);
    this.#schedule(timer);
    return {
      cancel: () => {
        this.#timers.delete(timer);
        timer.scheduled?.cancel();
      },
    };
  }

  setImmediate(fire: () => void): void {
    this.#base.setImmediate(fire);
  }

  /** Advances the monotonic time. Each timer that becomes due fires once. The caller advances the wall offset. */
  skip(ms: number): void {
    this.#skippedMs += ms;
    for (const timer of [...this.#timers].sort((one, other) => one.dueMs - other.dueMs)) this.#schedule(timer);
  }

  #schedule(timer: PendingTimer): void {
    timer.scheduled?.cancel();
    timer.scheduled = this.#base.setTimer(timer.dueMs - this.now() + ROUNDING_MS, () => {
      this.#timers.delete(timer);
      timer.fire();
    });
  }
}
