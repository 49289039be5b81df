import type { Clock } from '@robustmq/stdx/clock';

/** An operation is recent for at least this long, and at most twice as long. */
const PERIOD_MS = 1000;
/** An operation is slow if it takes this long. A login beside a failed peer takes less, although it first waits for it. */
export const SLOW_MS = 3000;
/** If no slow operation completes for this long, the others hang. */
export const HUNG_MS = 5000;

/** Call it once, when the operation has ended. */
export type EndWork = (outcome?: 'completed' | 'failed') => void;

/**
 * Counts the unfinished operations that keep this broker busy. While slow operations keep completing, the others are
 * queued behind them, so all count. Otherwise only the recent ones count: an older one hangs on something else, such as
 * a failed peer or an unavailable store, and must not hold up new ones.
 */
export class RecentWork {
  readonly #clock: Clock;
  readonly #onEnded: () => void;
  /** The unfinished operations that began in this period and in the one before. */
  #current = { count: 0 };
  #previous = { count: 0 };
  /** The number of the current period, counted from the clock's zero. */
  #period = 0;
  #unfinished = 0;
  #slowCompletedMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, onEnded: () => void) {
    this.#clock = clock;
    this.#onEnded = onEnded;
  }

  get count(): number {
    return this.#clock.now() - this.#slowCompletedMs < HUNG_MS ? this.#unfinished : this.recentCount;
  }

  get recentCount(): number {
    this.#advance();
    return this.#current.count + this.#previous.count;
  }

  begin(): EndWork {
    this.#advance();
    const beganMs = this.#clock.now();
    const period = this.#current;
    period.count++;
    this.#unfinished++;
    return (outcome = 'completed') => {
      const nowMs = this.#clock.now();
      if (outcome === 'completed' && nowMs - beganMs >= SLOW_MS) this.#slowCompletedMs = nowMs;
      period.count--;
      this.#unfinished--;
      this.#onEnded();
    };
  }

  #advance(): void {
    const period = Math.floor(this.#clock.now() / PERIOD_MS);
    if (period === this.#period) return;
    this.#previous = period === this.#period + 1 ? this.#current : { count: 0 };
    this.#current = { count: 0 };
    this.#period = period;
  }
}
