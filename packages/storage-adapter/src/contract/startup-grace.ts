import type { Clock } from '@robustmq/stdx/clock';
import { STARTUP_GRACE } from '@robustmq/stdx/clock-steps';

/**
 * @internal Keeps a clock that is ahead at startup from expiring records before NTP has corrected it. It serves until the
 * clock's history knows the previous run, which never happens for a storage without a broker.
 */
export class StartupGrace {
  /** The wall-clock time of the start. */
  readonly startedAtMs: number;
  readonly #clock: Clock;
  readonly #endsAtMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.startedAtMs = clock.wallTime();
    this.#endsAtMs = clock.now() + STARTUP_GRACE.durationMs;
  }

  /** Returns the latest time from which a shard may measure ages, given its last append before the start. */
  trustedUntil(lastAppendMs = this.startedAtMs): number {
    if (this.#clock.steps?.knowsLastRun) return Number.POSITIVE_INFINITY;
    const isInDoubt = this.#clock.now() < this.#endsAtMs && this.startedAtMs - lastAppendMs > STARTUP_GRACE.gapMs;
    return isInDoubt ? lastAppendMs : Number.POSITIVE_INFINITY;
  }
}
