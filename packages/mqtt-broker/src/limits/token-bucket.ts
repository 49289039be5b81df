import { assert } from '@robustmq/stdx/assert';

/**
 * A token bucket. Its capacity is one second's worth of tokens by default, which an idle client may use in one burst.
 *
 * charge() may overdraw the bucket, because the data has already arrived. The caller then waits until the debt is
 * repaid. All times are in milliseconds on one monotonic clock.
 */
export class TokenBucket {
  readonly #perSecond: number;
  readonly #burst: number;
  #tokens: number;
  #atMs: number;

  constructor(perSecond: number, nowMs: number, capacity = Math.max(1, perSecond)) {
    assert(perSecond > 0, 'the refill rate must be positive');
    this.#perSecond = perSecond;
    this.#burst = capacity;
    this.#tokens = this.#burst;
    this.#atMs = nowMs;
  }

  /** The tokens as of the last call. Negative while there is a debt. */
  get tokens(): number {
    return this.#tokens;
  }

  /** Takes one token if one is available. */
  take(nowMs: number): 'taken' | 'empty' {
    this.#fill(nowMs);
    if (this.#tokens < 1) return 'empty';
    this.#tokens--;
    return 'taken';
  }

  /** Takes `amount` tokens. Returns the milliseconds until any debt is repaid, or 0 if there is none. */
  charge(amount: number, nowMs: number): number {
    assert(amount >= 0, 'the amount must not be negative');
    this.#fill(nowMs);
    this.#tokens -= amount;
    return this.#tokens >= 0 ? 0 : (-this.#tokens * 1000) / this.#perSecond;
  }

  refund(amount: number): void {
    this.#tokens = Math.min(this.#burst, this.#tokens + amount);
  }

  /** Returns whether the bucket is full, in which case it can be discarded without effect. */
  isFull(nowMs: number): boolean {
    this.#fill(nowMs);
    return this.#tokens >= this.#burst;
  }

  #fill(nowMs: number): void {
    assert(nowMs >= this.#atMs, 'the clock must be monotonic');
    this.#tokens = Math.min(this.#burst, this.#tokens + ((nowMs - this.#atMs) * this.#perSecond) / 1000);
    this.#atMs = nowMs;
  }
}
