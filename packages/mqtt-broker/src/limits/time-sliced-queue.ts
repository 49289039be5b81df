import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';

/** The time budget per event-loop iteration, which bounds how long this queue delays client packets. */
const SLICE_MS = 3;

/**
 * Runs tasks in order, within a time budget per event-loop iteration. Tasks run immediately while budget remains, and
 * are otherwise deferred. Intended for non-urgent work that many clients trigger at once.
 */
export class TimeSlicedQueue {
  readonly #clock: Clock;
  /** Each connection adds at most two tasks (end and close), which bounds the length. */
  readonly #waiting = new BoundedQueue<() => void>(Number.MAX_SAFE_INTEGER);
  #iteration: 'new' | 'begun' = 'new';
  #tookMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(work: () => void): void {
    if (this.#iteration === 'new') this.#begin();
    if (this.#waiting.length > 0 || this.#tookMs >= SLICE_MS) this.#waiting.push(work);
    else this.#runTask(work);
  }

  #begin(): void {
    assert(this.#iteration === 'new', 'an iteration must start only once');
    this.#iteration = 'begun';
    this.#tookMs = 0;
    this.#clock.setImmediate(() => this.#continue());
  }

  #continue(): void {
    this.#iteration = 'new';
    if (this.#waiting.length === 0) return;
    this.#begin();
    while (this.#tookMs < SLICE_MS) {
      const work = this.#waiting.shift();
      if (work === undefined) return;
      this.#runTask(work);
    }
  }

  #runTask(work: () => void): void {
    assert(this.#iteration === 'begun', 'a task must run within an iteration');
    const fromMs = this.#clock.now();
    work();
    this.#tookMs += this.#clock.now() - fromMs;
  }
}
