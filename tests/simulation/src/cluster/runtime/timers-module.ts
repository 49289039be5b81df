// node:timers of one process.

import type { Timer } from '@robustmq/stdx/clock';
import type { SimProcess } from './machine.js';

type Callback = (...args: unknown[]) => void;

/** An iteration of the event loop takes time, so that a chain of immediates cannot stop the clock. */
const TURN_MS = 0.01;
/** An unreferenced immediate waits until something else wakes the event loop. */
const IDLE_TURN_MS = 100;

export class Timeout {
  readonly #owner: SimProcess;
  readonly #kind: 'timeout' | 'interval' | 'immediate';
  readonly #fire: () => void;
  #delayMs: number;
  #dueMs = 0;
  #scheduled: Timer | undefined;
  #isCleared = false;

  constructor(owner: SimProcess, kind: 'timeout' | 'interval' | 'immediate', delayMs: number, fire: () => void) {
    this.#owner = owner;
    this.#kind = kind;
    this.#delayMs = delayMs;
    this.#fire = fire;
    this.refresh();
  }

  refresh(): this {
    this.#dueMs = this.#owner.machine.now() + this.#delayMs;
    this.reschedule();
    return this;
  }

  reschedule(): void {
    const owner = this.#owner;
    this.#scheduled?.cancel();
    if (this.#isCleared) return;
    owner.timers.add(this);
    this.#scheduled = owner.schedule(
      this.#dueMs - owner.machine.now(),
      this.#kind === 'immediate' ? 'turn' : 'timer',
      () => {
        this.#scheduled = undefined;
        owner.timers.delete(this);
        if (this.#kind === 'interval') this.refresh();
        this.#fire();
      },
    );
  }

  close(): void {
    this.#isCleared = true;
    this.#scheduled?.cancel();
    this.#owner.timers.delete(this);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    if (this.#kind !== 'immediate' || this.#scheduled === undefined) return this;
    this.#delayMs = IDLE_TURN_MS;
    return this.refresh();
  }

  hasRef(): boolean {
    return false;
  }
}

export type TimersModule = ReturnType<typeof timersModule>;

export function timersModule(owner: SimProcess) {
  const timer =
    (kind: 'timeout' | 'interval') =>
    (fire: Callback, delayMs = 1, ...args: unknown[]): Timeout =>
      new Timeout(owner, kind, delayMs >= 1 && delayMs < 2 ** 31 ? Math.trunc(delayMs) : 1, () => fire(...args));
  const clear = (pending: unknown): void => void (pending instanceof Timeout && pending.close());
  return {
    setTimeout: timer('timeout'),
    setInterval: timer('interval'),
    setImmediate: (fire: Callback, ...args: unknown[]): Timeout =>
      new Timeout(owner, 'immediate', TURN_MS, () => fire(...args)),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };
}
