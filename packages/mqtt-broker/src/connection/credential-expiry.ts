// The timer that ends a login. Its issuer dates the credentials, so their expiry follows the wall clock, steps included.

import type { Clock, Timer } from '@robustmq/stdx/clock';

export class CredentialExpiry {
  readonly #clock: Clock;
  readonly #atMs: number;
  readonly #onExpired: () => void;
  #timer: Timer | undefined;
  #isOver = false;

  /** `atMs` is a wall-clock time. */
  constructor(clock: Clock, atMs: number, onExpired: () => void) {
    this.#clock = clock;
    this.#atMs = atMs;
    this.#onExpired = onExpired;
    this.followClock();
  }

  get leftMs(): number {
    return Math.max(0, this.#atMs - this.#clock.wallTime());
  }

  /** Timers run on the monotonic clock, so this must be called after each step of the wall clock. */
  followClock(): void {
    if (this.#isOver) return;
    const { leftMs } = this; // first, because a reading that detects a step calls this method again
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(leftMs, () => {
      this.#isOver = true;
      this.#onExpired();
    });
  }

  cancel(): void {
    this.#isOver = true;
    this.#timer?.cancel();
  }
}
