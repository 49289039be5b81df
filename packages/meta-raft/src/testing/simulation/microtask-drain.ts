import { systemClock } from '@robustmq/stdx/clock';

/**
 * The number of immediates scheduled at once. Batching avoids a socket poll per event, which would take a third of the
 * run time.
 */
const ROUND = 64;

/** Waits until the microtask queue is empty. Supports one caller at a time. */
export class MicrotaskDrain {
  #left = 0;
  #resolve: (() => void) | undefined;

  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve;
      if (this.#left === 0) this.#askForRound();
    });
  }

  /** Node drains microtasks between immediates, even within one batch. */
  #askForRound(): void {
    this.#left = ROUND;
    for (let i = 0; i < ROUND; i++)
      systemClock.setImmediate(() => {
        this.#left--;
        const resolve = this.#resolve;
        this.#resolve = undefined;
        resolve?.();
      });
  }
}
