// Interruptible waits for a run. A wait ends early if the run is stopped or fails.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { ConnectionRamp } from './connection-ramp.js';

export class InterruptibleWait {
  readonly #clock: Clock;
  readonly #stopSignal: AbortSignal;
  #wake: (() => void) | undefined;
  failure: string | undefined;

  constructor(clock: Clock, stopSignal: AbortSignal) {
    this.#clock = clock;
    this.#stopSignal = stopSignal;
    stopSignal.addEventListener('abort', this.#onStop, { once: true });
  }

  readonly #onStop = (): void => this.#wake?.();

  /** Removes the listener from the stop signal, which may outlive the run. */
  release(): void {
    this.#stopSignal.removeEventListener('abort', this.#onStop);
  }

  get interrupted(): boolean {
    return this.failure !== undefined || this.#stopSignal.aborted;
  }

  /** Fails the run. Only the first reason is recorded. */
  fail(reason: string): void {
    this.failure ??= reason;
    this.#wake?.();
  }

  async pause(ms: number): Promise<'elapsed' | 'interrupted'> {
    if (this.interrupted) return 'interrupted';
    return await new Promise((resolve) => {
      const end = (outcome: 'elapsed' | 'interrupted') => {
        this.#wake = undefined;
        timer.cancel();
        resolve(outcome);
      };
      const timer = this.#clock.setTimer(ms, () => end('elapsed'));
      this.#wake = () => end('interrupted');
    });
  }

  /** Ignores the stop signal and reports only a failure. Use it for short delays. */
  async pauseIgnoringStop(ms: number): Promise<'elapsed' | 'failed'> {
    if (this.failure === undefined) {
      await new Promise<void>((resolve) => {
        this.#clock.setTimer(ms, resolve);
      });
    }
    return this.failure === undefined ? 'elapsed' : 'failed';
  }

  /** Waits until all connections are open or the run is stopped. */
  async openOrStop(ramp: ConnectionRamp): Promise<void> {
    if (this.#stopSignal.aborted) return;
    const stopped = new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    try {
      await Promise.race([ramp.run(), stopped]);
    } finally {
      this.#wake = undefined;
    }
  }

  every(ms: number, callback: () => void): Timer {
    let timer = this.#clock.setTimer(ms, again);
    let isCancelled = false;
    const clock = this.#clock;
    function again(): void {
      callback();
      if (!isCancelled) timer = clock.setTimer(ms, again);
    }
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }
}
