// Messages a second, without a list of their times.

/** Length of a period. The rate is that of the present period and the one before. */
const PERIOD_MS = 10_000;

const NEVER = -1;
/** A period has too few messages to count where they are this far apart: their interval gives the rate. */
const SPARSE = { gapMs: 2_500, timesInPeriod: 4 } as const;
/** A publisher is silent after this many of its intervals without a message, and after five minutes at the latest. */
const SILENT = { gaps: 3, ms: 300_000 } as const;

/** The rate of `count` messages every `gapMs`, the last of them `idleMs` ago. 0 once they have stopped. */
export function intervalRate(count: number, gapMs: number, idleMs: number): number {
  return idleMs > Math.min(SILENT.gaps * gapMs, SILENT.ms) ? 0 : (count * 1000) / Math.max(gapMs, idleMs, 1);
}

/** Messages a second of one topic, branch or client. */
export class Rate {
  #period = 0;
  #now = 0;
  #before = 0;
  /**
   * When something was added last, and the time before that: rates of less than one in a period are known by them.
   * Whole numbers take less memory than others, and there are many rates.
   */
  #lastMs = NEVER;
  #gapMs = NEVER;
  #lastCount = 0;

  add(count: number, atMs: number): void {
    const nowMs = Math.floor(atMs);
    this.#turnTo(nowMs);
    this.#now += count;
    this.#lastCount = count + (nowMs === this.#lastMs ? this.#lastCount : 0);
    if (nowMs === this.#lastMs) return;
    if (this.#lastMs !== NEVER) this.#gapMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
  }

  /** `sinceMs`: when the counting began. */
  perSecond(nowMs: number, sinceMs: number): number {
    this.#turnTo(nowMs);
    const count = this.#now + this.#before;
    if (this.#gapMs >= SPARSE.gapMs && count <= SPARSE.timesInPeriod * this.#lastCount)
      return intervalRate(this.#lastCount, this.#gapMs, nowMs - this.#lastMs);
    const fromMs = Math.max((this.#period - 1) * PERIOD_MS, sinceMs);
    return (count * 1000) / Math.max(nowMs - fromMs, 1000);
  }

  #turnTo(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS);
    if (period === this.#period) return;
    this.#before = period === this.#period + 1 ? this.#now : 0;
    this.#now = 0;
    this.#period = period;
  }
}
