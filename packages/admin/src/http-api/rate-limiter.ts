import type { Clock } from '@robustmq/stdx/clock';

/** The maximum number of tracked names. The oldest are evicted. */
const NAMES_MAX = 10_000;

/** A fixed-window rate limiter, keyed by a name such as an address or a user. */
export class RateLimiter {
  readonly #clock: Clock;
  readonly #times: number;
  readonly #periodMs: number;
  readonly #used = new Map<string, { count: number; readonly untilMs: number }>();

  constructor(clock: Clock, { times, periodMs }: { readonly times: number; readonly periodMs: number }) {
    this.#clock = clock;
    this.#times = times;
    this.#periodMs = periodMs;
  }

  /** Returns the seconds until the next use is allowed, or undefined if it is allowed now. */
  secondsLeft(name: string): number | undefined {
    const used = this.#current(name);
    if (used === undefined || used.count < this.#times) return undefined;
    return Math.max(1, Math.ceil((used.untilMs - this.#clock.now()) / 1000));
  }

  use(name: string): void {
    const used = this.#current(name);
    if (used !== undefined) {
      used.count++;
      return;
    }
    this.#used.delete(name); // move it to the end of the eviction order
    this.#used.set(name, { count: 1, untilMs: this.#clock.now() + this.#periodMs });
    const [oldest] = this.#used.keys();
    if (this.#used.size > NAMES_MAX && oldest !== undefined) this.#used.delete(oldest);
  }

  /** Reverts a use that should not count. */
  refund(name: string): void {
    const used = this.#current(name);
    if (used !== undefined && --used.count === 0) this.#used.delete(name);
  }

  #current(name: string) {
    const used = this.#used.get(name);
    return used !== undefined && used.untilMs > this.#clock.now() ? used : undefined;
  }
}
