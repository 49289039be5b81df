// Holds back the calls of an application that cannot take effect while its callback runs. They start in the order in
// which they were made, and later calls do not overtake them.
//
//   - A delivery hook runs after the broker has found room for the message, and before it takes that room. So the hook's
//     calls wait for the end of the dispatch.
//   - A listener runs when its message has reached all other receivers, so its calls need not wait. Only a long chain of
//     messages, each published for the previous one, waits for the next event-loop iteration, because it may be a loop.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';

/** The length of a chain of calls, each caused by the previous one, after which the clients get a turn. */
export const CHAIN_LENGTH_MAX = 100;

export class DeferredCalls {
  readonly #clock: Clock;
  /** Unbounded, like the calls that an application makes in a loop of its own. */
  readonly #waiting = new BoundedQueue<() => void>(Number.MAX_SAFE_INTEGER);
  #isScheduled = false;
  /** The rounds of calls since the clients had a turn. */
  #rounds = 0;
  /** The number of delivery hooks that are running. */
  runningHooks = 0;
  /** Set when the broker closes. A loop must then end, because it would keep the log busy. */
  isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isInHook(): boolean {
    return this.runningHooks > 0;
  }

  get mustWait(): boolean {
    return this.runningHooks > 0 || this.#waiting.length > 0;
  }

  /** Starts the call now if it may, and otherwise after the current dispatch and the waiting calls. */
  run(call: () => void): void {
    if (this.mustWait) this.defer(call);
    else call();
  }

  /** The call must not throw. */
  defer(call: () => void): void {
    this.#waiting.push(call);
    if (!this.#isScheduled) this.#schedule();
  }

  /** Like defer(), for a call that may belong to a loop. Its round, or at least the next one, lets the clients go first. */
  deferLoop(call: () => void): void {
    this.#rounds = CHAIN_LENGTH_MAX;
    this.defer(call);
  }

  /** Starts the waiting calls, so that their messages are stored before the storage closes. */
  close(): void {
    this.isClosed = true;
    while (this.#waiting.length > 0) this.#startWaiting();
  }

  #schedule(): void {
    const start = (): void => {
      this.#startWaiting();
      this.#isScheduled = false;
      if (this.#waiting.length > 0) this.#schedule();
      else this.#rounds = 0;
    };
    this.#isScheduled = true;
    if (this.#rounds++ < CHAIN_LENGTH_MAX) queueMicrotask(start);
    else {
      this.#rounds = 0;
      this.#clock.setImmediate(start);
    }
  }

  /** The calls that these cause belong to the next round. */
  #startWaiting(): void {
    for (let left = this.#waiting.length; left > 0; left--) this.#waiting.shift()?.();
  }
}
