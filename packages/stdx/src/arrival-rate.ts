// Estimates whether events arrive often enough to be batched.
//
// It uses a moving average of the gaps. Single gaps say little, because random arrivals have long ones at any rate.

/** The number of gaps over which the average moves. */
const SMOOTHING = 16;
/** The limit of the average, in intervals. After any pause, about a dozen close events are frequent again. */
const MEAN_GAP_MAX = 2;

export class ArrivalRate {
  #lastMs = Number.NEGATIVE_INFINITY;
  #meanGapMs = 0;

  /** Records an event, and returns whether more than one arrives per interval on average. */
  record(nowMs: number, intervalMs: number): 'frequent' | 'rare' {
    const meanGapMs = this.#meanGapMs + (nowMs - this.#lastMs - this.#meanGapMs) / SMOOTHING;
    this.#meanGapMs = Math.min(meanGapMs, MEAN_GAP_MAX * intervalMs);
    this.#lastMs = nowMs;
    return meanGapMs < intervalMs ? 'frequent' : 'rare';
  }
}
