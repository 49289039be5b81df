// Holds the appends that may wait, so that those of all clients and shards of a node share one sync and one push.
//
// Invariants:
//   - Appends start in arrival order. Storage has not seen a held append, so holding it equals a slower network.
//   - An append waits at most its own delay, and only while such appends arrive more than once per delay.
//   - An append without a delay never waits, and takes the held ones along.
//   - The windows of the Append streams bound what is held.

import { ArrivalRate } from '@robustmq/stdx/arrival-rate';
import type { Clock, Timer } from '@robustmq/stdx/clock';

export class AppendCombiner {
  readonly #clock: Clock;
  readonly #rate = new ArrivalRate();
  readonly #held: (() => void)[] = [];
  #release: { readonly dueMs: number; readonly timer: Timer } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `start` within `delayMs`. */
  add(delayMs: number, start: () => void): void {
    this.#held.push(start);
    const nowMs = this.#clock.now();
    if (delayMs === 0 || this.#rate.record(nowMs, delayMs) === 'rare') {
      this.#startAll();
      return;
    }
    // Waiting for the next multiple of the delay limits the commits to one per delay, at half the delay on average.
    const dueMs = (Math.floor(nowMs / delayMs) + 1) * delayMs;
    if (this.#release !== undefined && this.#release.dueMs <= dueMs) return;
    this.#release?.timer.cancel();
    this.#release = { dueMs, timer: this.#clock.setTimer(Math.ceil(dueMs - nowMs), () => this.#startAll()) };
  }

  #startAll(): void {
    this.#release?.timer.cancel();
    this.#release = undefined;
    for (const start of this.#held.splice(0)) start();
  }
}
