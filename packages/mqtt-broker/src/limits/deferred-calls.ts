// Holds back the calls of an application that cannot take effect while its callback runs. They start in the order in
// which they were made, and later calls do not overtake them.
//
//   - A delivery hook runs after the broker has found room for the message, and before it takes that room. So the hook's
//     calls wait for the end of the dispatch.
//   - The call of any other callback starts those calls, and then takes effect at once, because it may be the last for a
//     client that the callback closes.
//   - A call that may belong to a loop waits for the next event-loop iteration, so that the clients get a turn.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';

/** The length of a chain of calls, each caused by the previous one, after which the clients get a turn. */
export const CHAIN_LENGTH_MAX = 100;
/** The same for publishes that follow each other through promises, where the cause of a message is unknown. */
const MICROTASKS_MAX = 1000;

export class DeferredCalls {
  readonly #clock: Clock;
  /** Unbounded, like the calls that an application makes in a loop of its own. */
  readonly #waiting = new BoundedQueue<() => void>(Number.MAX_SAFE_INTEGER);
  #isScheduled = false;
  /** Whether the waiting calls are being started. The calls that they cause must then queue behind them. */
  #isStarting = false;
  /** The rounds of calls since the clients had a turn. */
  #rounds = 0;
  /** The microtasks that have published since the clients are known to have had a turn. */
  #microtasks = 0;
  #isMicrotaskCounted = false;
  /** The number of delivery hooks that are running. */
  runningHooks = 0;
  /** The number of messages, each published for the previous one, that have led to the running callback. */
  chainLength = 0;
  /** Set when the broker closes. A loop must then end, because it would keep the log busy. */
  isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isInHook(): boolean {
    return this.runningHooks > 0;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Whether a new call has nothing to wait for. */
  get isClear(): boolean {
    return !this.isInHook && this.isEmpty;
  }

  /** Starts the waiting calls, if that is possible now. */
  catchUp(): void {
    if (!this.isInHook && !this.#isStarting) this.#startWaiting();
  }

  /** Starts the call as soon as it may. It queues first, so that it precedes the calls that the waiting ones cause. */
  run(call: () => void): void {
    if (this.isClear) call();
    else {
      this.defer(call);
      this.catchUp();
    }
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

  /** Counts the running microtask, and returns whether so many have published that the clients are due for a turn. */
  isStarving(): boolean {
    if (this.#isMicrotaskCounted) return this.#microtasks > MICROTASKS_MAX;
    // Half-way, so that occasional publishes schedule nothing.
    if (this.#microtasks === MICROTASKS_MAX / 2)
      this.#clock.setImmediate(() => {
        this.#microtasks = 0;
      });
    this.#isMicrotaskCounted = true;
    void Promise.resolve().then(this.#endMicrotask);
    return ++this.#microtasks > MICROTASKS_MAX;
  }

  readonly #endMicrotask = (): void => {
    this.#isMicrotaskCounted = false;
  };

  /** Starts the waiting calls, so that their messages are stored before the storage closes. */
  close(): void {
    this.isClosed = true;
    while (!this.isEmpty) this.#startWaiting();
  }

  #schedule(): void {
    const start = (): void => {
      this.#startWaiting();
      this.#isScheduled = false;
      if (this.isEmpty) this.#rounds = 0;
      else this.#schedule();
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
    this.#isStarting = true;
    for (let left = this.#waiting.length; left > 0; left--) this.#waiting.shift()?.();
    this.#isStarting = false;
  }
}
