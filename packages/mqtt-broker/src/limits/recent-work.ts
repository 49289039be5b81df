import type { Clock } from '@robustmq/stdx/clock';

const PERIOD_MS = 1000;

/**
 * Counts unfinished operations that began in the last one to two seconds. An older one is waiting for something other
 * than this broker, such as a failed peer, and must not hold up new ones.
 */
export class RecentWork {
  readonly #clock: Clock;
  readonly #onEnded: () => void;
  /** The unfinished operations that began in this period and in the one before. */
  #current = { count: 0 };
  #previous = { count: 0 };
  /** The number of the current period, counted from the clock's zero. */
  #period = 0;

  constructor(clock: Clock, onEnded: () => void) {
    this.#clock = clock;
    this.#onEnded = onEnded;
  }

  get count(): number {
    this.#advance();
    return this.#current.count + this.#previous.count;
  }

  /** Returns the function to call when the operation has ended. */
  begin(): () => void {
    this.#advance();
    const period = this.#current;
    period.count++;
    return () => {
      period.count--;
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
