import type { Clock } from '@robustmq/stdx/clock';

/** Coalesces requests into one turn, so that all input from one event-loop poll is processed as a batch. */
export class CoalescingScheduler {
  readonly #clock: Clock;
  readonly #turn: () => void;
  #state: 'idle' | 'requested' | 'stopped' = 'idle';

  constructor(clock: Clock, turn: () => void) {
    this.#clock = clock;
    this.#turn = turn;
  }

  /** True if a turn is scheduled but has not started. */
  get isDue(): boolean {
    return this.#state === 'requested';
  }

  request(): void {
    if (this.#state !== 'idle') return;
    this.#state = 'requested';
    this.#clock.setImmediate(() => {
      if (this.#state !== 'requested') return;
      // Reset first, so that a request during the turn schedules another turn.
      this.#state = 'idle';
      this.#turn();
    });
  }

  stop(): void {
    this.#state = 'stopped';
  }
}
