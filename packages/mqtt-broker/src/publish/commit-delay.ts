// Decides whether a message waits for others to share its append, like PostgreSQL's commit_delay and commit_siblings.
//
// A fleet's messages arrive one at a time, so each would pay for its own sync and replication. They wait only while
// more are likely to follow. A publisher that sends often never waits, because its rate may depend on the round trip.

/** The number of closely spaced messages after which more are expected. */
const SIBLINGS_MIN = 16;
/** A publisher waits only if it has paused for this many delays, so it loses at most 2% of its rate. */
const PAUSE_IN_DELAYS = 50;

export class CommitDelay {
  readonly #delayMs: number;
  #lastMs = 0;
  #siblings = 0;

  constructor(delayMs: number) {
    this.#delayMs = delayMs;
  }

  /** Records a message, and returns how long its append may wait. */
  next(publisher: { lastAppendMs: number }, nowMs: number): number {
    const isSporadic = nowMs - publisher.lastAppendMs >= PAUSE_IN_DELAYS * this.#delayMs;
    publisher.lastAppendMs = nowMs;
    if (!isSporadic) return 0;
    this.#siblings = nowMs - this.#lastMs < this.#delayMs ? Math.min(this.#siblings + 1, SIBLINGS_MIN) : 0;
    this.#lastMs = nowMs;
    return this.#siblings === SIBLINGS_MIN ? this.#delayMs : 0;
  }
}
