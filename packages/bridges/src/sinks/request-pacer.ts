// Spaces requests so that they stay just below a rate limit that the target does not announce. Pure.
//
// A throttled request pauses all requests, and lengthens the interval between them. The interval then shrinks until the
// target throttles again, or until it vanishes.

const INTERVAL_MS = { first: 4, longest: 10_000 } as const;
const SLOWDOWN = 1.4;
/** One slowdown is undone after about 170 successes or 12 seconds, and any interval after about a minute. */
const RECOVERY = { perSuccess: 0.998, ms: 20_000 } as const;

export class RequestPacer {
  /** The earliest start of the next request. */
  nextAtMs: number = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #intervalMs = 0;
  #consecutivePauses = 0;

  onStart(nowMs: number): void {
    const intervalMs = this.#intervalAt(nowMs);
    if (intervalMs >= 1) this.nextAtMs = nowMs + intervalMs; // timers have no finer resolution
  }

  onSuccess(startedMs: number): void {
    if (startedMs < this.#pausedUntilMs) return;
    this.#consecutivePauses = 0;
    this.#intervalMs *= RECOVERY.perSuccess;
  }

  /** `afterMs` is the delay that the target has requested. */
  onThrottled(startedMs: number, afterMs: number, nowMs: number): void {
    let backoffMs = 0;
    // Requests that were in flight together count once.
    if (startedMs >= this.#pausedUntilMs) {
      // A target that accepts nothing reveals no rate, so only the pause grows.
      const intervalMs = this.#intervalAt(nowMs) * (this.#consecutivePauses === 0 ? SLOWDOWN : 1);
      this.#intervalMs = Math.min(Math.max(intervalMs, INTERVAL_MS.first), INTERVAL_MS.longest);
      backoffMs = Math.min(this.#intervalMs * 2 ** (this.#consecutivePauses++ - 1), INTERVAL_MS.longest);
    }
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, nowMs + Math.max(afterMs, backoffMs));
    this.nextAtMs = this.#pausedUntilMs;
  }

  #intervalAt(nowMs: number): number {
    return this.#intervalMs * Math.exp(-(((nowMs - this.#pausedUntilMs) / RECOVERY.ms) ** 2));
  }
}
