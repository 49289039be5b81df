import type { Clock, Timer } from './clock.js';

/** A periodic task with a fixed delay between the end of one round and the start of the next. */
export class PeriodicTask {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #work: () => Promise<void>;
  #timer: Timer | undefined;
  #last: Promise<void> = Promise.resolve();
  #state: 'running' | 'stopped' = 'running';

  /** `work` must not reject, and should return early once `isStopped` is true. */
  constructor(
    work: () => Promise<void>,
    { clock, intervalMs }: { readonly clock: Clock; readonly intervalMs: number },
  ) {
    this.#work = work;
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  get isStopped(): boolean {
    return this.#state === 'stopped';
  }

  start(): void {
    if (this.isStopped) return;
    this.#timer = this.#clock.setTimer(this.#intervalMs, () => {
      void this.runOnce().then(() => this.start());
    });
  }

  /** Runs a round, or the given `work` instead, as soon as the current round has finished. */
  runOnce(work: () => Promise<void> = this.#work): Promise<void> {
    this.#last = this.#last.then(work);
    return this.#last;
  }

  /** Stops scheduling rounds and waits for the current one. */
  async stop(): Promise<void> {
    this.#state = 'stopped';
    this.#timer?.cancel();
    await this.#last;
  }
}

export {
  /** @deprecated Use `PeriodicTask`. */
  PeriodicTask as Rounds,
};
