/** A link is too slow if data that keeps moving has waited this long to leave. */
const DELAY_MS_MIN = 2_000;
/** Bridges the gap between two transfers, so that the report does not flap. */
const REPORTED_MS = 5_000;

/** Decides whether a link is reported as too slow. Pure. */
export class SlowLinkDetector {
  #slowUntilMs = Number.NEGATIVE_INFINITY;

  /** Records progress on the link. `delayMs` is how long its oldest data has waited. */
  onProgress(delayMs: number, nowMs: number): void {
    if (delayMs >= DELAY_MS_MIN) this.#slowUntilMs = nowMs + REPORTED_MS;
  }

  isSlow(nowMs: number): boolean {
    return nowMs < this.#slowUntilMs;
  }
}
