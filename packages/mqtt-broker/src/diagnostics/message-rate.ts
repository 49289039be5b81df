// Estimates message rates without storing a timestamp per message.

/** Length of a period. The rate covers the current and the previous period. */
const PERIOD_MS = 10_000;

const NEVER = -1;
/** Messages this far apart are too few to count per period, so the rate is derived from their interval. */
const SPARSE = { gapMs: 2_500, timesInPeriod: 4 } as const;
/**
 * A publisher is idle once it has been silent for `gaps` times its usual interval, or for `ms`, whichever comes first.
 */
const IDLE_INTERVALS = { gaps: 3, ms: 300_000 } as const;

/**
 * Returns the rate of a publisher that sends `count` messages every `gapMs`. `idleMs` is the time since its last
 * message. Returns 0 if the publisher is idle.
 */
export function intervalRate(count: number, gapMs: number, idleMs: number): number {
  return idleMs > Math.min(IDLE_INTERVALS.gaps * gapMs, IDLE_INTERVALS.ms)
    ? 0
    : (count * 1000) / Math.max(gapMs, idleMs, 1);
}

/** Messages per second of one topic, branch or client. */
export class MessageRate {
  #period = 0;
  #now = 0;
  #before = 0;
  /**
   * Time of the last add() and the interval before it, used for sparse messages. Both are integers, which use less
   * memory than floats.
   */
  #lastMs = NEVER;
  #gapMs = NEVER;
  #lastCount = 0;

  add(count: number, atMs: number): void {
    const nowMs = Math.floor(atMs);
    this.#advanceTo(nowMs);
    this.#now += count;
    this.#lastCount = count + (nowMs === this.#lastMs ? this.#lastCount : 0);
    if (nowMs === this.#lastMs) return;
    if (this.#lastMs !== NEVER) this.#gapMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
  }

  /** Returns messages per second. `sinceMs` is the time at which counting started. */
  perSecond(nowMs: number, sinceMs: number): number {
    this.#advanceTo(nowMs);
    const count = this.#now + this.#before;
    if (this.#gapMs >= SPARSE.gapMs && count <= SPARSE.timesInPeriod * this.#lastCount)
      return intervalRate(this.#lastCount, this.#gapMs, nowMs - this.#lastMs);
    const fromMs = Math.max((this.#period - 1) * PERIOD_MS, sinceMs);
    return (count * 1000) / Math.max(nowMs - fromMs, 1000);
  }

  #advanceTo(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS);
    if (period === this.#period) return;
    this.#before = period === this.#period + 1 ? this.#now : 0;
    this.#now = 0;
    this.#period = period;
  }
}
