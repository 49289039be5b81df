import type { Clock } from '@robustmq/stdx/clock';

const ALLOWED_MS = 1000;
/** The budget that a publisher regains per elapsed millisecond. */
const REFILL_RATE = 0.1;

interface WaitBudget {
  /** The remaining budget. Negative after a wait that exceeded it. */
  readonly remainingMs: number;
  readonly atMs: number;
  readonly isWaiting: boolean;
}

/**
 * Limits how long individual slow subscribers can pause a publisher.
 *
 * A publisher has a wait budget of one second, which absorbs bursts. The budget refills by 100 ms per second. So in the
 * long run a publisher is paused for at most a tenth of the time, however many subscribers are slow.
 */
export class BackpressureBudget {
  readonly #clock: Clock;
  readonly #budgets = new WeakMap<object, WaitBudget>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  isWaiting(publisher: object): boolean {
    return this.#budgets.get(publisher)?.isWaiting === true;
  }

  /**
   * Starts a wait, which end() finishes. Returns `spent` if no budget is left, in which case the publisher must not
   * wait.
   */
  begin(publisher: object): 'waits' | 'spent' {
    const atMs = this.#clock.now();
    const known = this.#budgets.get(publisher);
    const remainingMs = known
      ? Math.min(ALLOWED_MS, known.remainingMs + (atMs - known.atMs) * REFILL_RATE)
      : ALLOWED_MS;
    if (remainingMs <= 0) return 'spent';
    this.#budgets.set(publisher, { remainingMs, atMs, isWaiting: true });
    return 'waits';
  }

  /** `freeMs` is the part of the wait that is not charged to the budget. */
  end(publisher: object, freeMs: number): void {
    const begun = this.#budgets.get(publisher);
    if (!begun?.isWaiting) return;
    const atMs = this.#clock.now();
    const remainingMs = begun.remainingMs - Math.max(0, atMs - begun.atMs - freeMs);
    this.#budgets.set(publisher, { remainingMs, atMs, isWaiting: false });
  }
}
