import { assert } from './assert.js';
import type { Prng } from './prng.js';

export interface BackoffOptions {
  /** The first delay, in milliseconds. */
  readonly firstMs: number;
  /** The maximum delay, in milliseconds. */
  readonly longestMs: number;
}

/**
 * Exponential backoff with jitter. The delay doubles up to a limit and is randomized within its upper half, so that
 * peers that failed together do not retry together.
 */
export class Backoff {
  readonly #options: BackoffOptions;
  readonly #prng: Prng;
  #attempts = 0;

  constructor(options: BackoffOptions, prng: Prng) {
    assert(options.firstMs > 0 && options.longestMs >= options.firstMs, 'backoff delays are positive and ordered');
    this.#options = options;
    this.#prng = prng;
  }

  get attempts(): number {
    return this.#attempts;
  }

  nextDelayMs(): number {
    // Cap the exponent to avoid an overflow. Any first delay multiplied by 2^30 is already above the maximum delay.
    const exponent = Math.min(this.#attempts++, 30);
    const ceiling = Math.min(this.#options.longestMs, this.#options.firstMs * 2 ** exponent);
    return ceiling / 2 + (this.#prng.next() * ceiling) / 2;
  }

  /** Resets the delay after a success. */
  reset(): void {
    this.#attempts = 0;
  }
}
