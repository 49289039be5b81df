// Spaces requests so that they stay just below a rate limit that the target does not announce. Pure.
//
// A throttled request pauses all requests, and lengthens the interval between them. The interval then shrinks until the
// target throttles again, or until it vanishes.

const INTERVAL_MS = { first: 4, longest: 10_000 } as const;
const SLOWDOWN = 1.4;
/** Time alone undoes one slowdown after about 12 seconds, and any interval after about a minute. */
const RECOVERY_MS = 20_000;
/**
 * What a success adds to the rate. The increase is additive, as in TCP: with a fixed factor, the rate would collapse if
 * the target throttles a small share of the requests at any rate.
 */
const INCREASE = { perSecond: 0.2, shareMax: 0.05 } as const;

export class RequestPacer {
  /** The earliest start of the next request. */
  nextAtMs: number = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #intervalMs = 0;
  #consecutivePauses = 0;
  #pausedMs = 0;
  /** Whether the interval has grown since the last success. */
  #hasSlowed = false;

  /** The pauses since the last success, and their total length. */
  get pauses(): { readonly count: number; readonly ms: number } {
    return { count: this.#consecutivePauses, ms: this.#pausedMs };
  }

  onStart(nowMs: number): void {
    const intervalMs = this.#intervalAt(nowMs);
    if (intervalMs >= 1) this.nextAtMs = nowMs + intervalMs; // timers have no finer resolution
  }

  onSuccess(startedMs: number): void {
    if (startedMs < this.#pausedUntilMs) return;
    this.#consecutivePauses = 0;
    this.#pausedMs = 0;
    this.#hasSlowed = false;
    this.#intervalMs /= 1 + Math.min((INCREASE.perSecond * this.#intervalMs) / 1000, INCREASE.shareMax);
  }

  /** `afterMs` is the delay that the target has requested. `isRepeated` means that it throttled this message before. */
  onThrottled(startedMs: number, afterMs: number, isRepeated: boolean, nowMs: number): void {
    let backoffMs = 0;
    // Requests that were in flight together count once.
    if (startedMs >= this.#pausedUntilMs) {
      // A target that accepts nothing, or nothing on one topic, reveals no rate, so the interval does not grow.
      const intervalMs = this.#intervalAt(nowMs) * (this.#hasSlowed || isRepeated ? 1 : SLOWDOWN);
      this.#hasSlowed ||= !isRepeated;
      this.#intervalMs = Math.min(Math.max(intervalMs, INTERVAL_MS.first), INTERVAL_MS.longest);
      backoffMs = Math.min(this.#intervalMs * 2 ** (this.#consecutivePauses++ - 1), INTERVAL_MS.longest);
      this.#pausedMs += Math.max(afterMs, backoffMs);
    }
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, nowMs + Math.max(afterMs, backoffMs));
    this.nextAtMs = this.#pausedUntilMs;
  }

  #intervalAt(nowMs: number): number {
    return this.#intervalMs * Math.exp(-(((nowMs - this.#pausedUntilMs) / RECOVERY_MS) ** 2));
  }
}
