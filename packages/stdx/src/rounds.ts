import type { Clock, Timer } from './clock.js';

/** Work that is done again and again, each time so long after the round before has ended. */
export class Rounds {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #work: () => Promise<void>;
  #timer: Timer | undefined;
  #last: Promise<void> = Promise.resolve();
  #state: 'running' | 'stopped' = 'running';

  /** `work` must not reject, and ends early when isStopped says so. */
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

  /** Runs one round now, or other `work` instead, after the round in progress. */
  runOnce(work: () => Promise<void> = this.#work): Promise<void> {
    this.#last = this.#last.then(work);
    return this.#last;
  }

  /** Resolves when nothing is under way, and nothing more comes by itself. */
  async stop(): Promise<void> {
    this.#state = 'stopped';
    this.#timer?.cancel();
    await this.#last;
  }
}
