// Detects whether another process may have replaced this broker.
//
// Storage rejects the appends of a replaced broker, however long it was stalled. But a message without persistent
// subscribers is not appended, so it would be acknowledged even though the new broker never sees it. Therefore, while
// ownership is uncertain, such messages are also stored, and the append acts as a fencing check. The same check is made
// when a client resumes a session that needs no write. That session may have continued or ended on the new broker.
//
// The monotonic clock stops while the machine is suspended, so the deadline is also checked against the wall clock. A
// forward jump of the wall clock also makes ownership uncertain, until the next response from the metadata service.

import type { Clock } from '@robustmq/stdx/clock';

/** The minimum interval between wall-clock reads, because many messages arrive per millisecond under load. */
const WALL_EVERY_MS = 1;

export class ReplacedBrokerCheck {
  readonly #clock: Clock;
  readonly #certainUntilMs: (() => number) | undefined;
  readonly #certainUntilWallMs: () => number;
  #readWallFromMs = Number.NEGATIVE_INFINITY;
  #isOverByWall = false;
  /** The result of the last refresh(), cached because reading the clock for every message is too expensive. */
  isCertain = true;

  /**
   * Both callbacks return the time until which ownership is certain. `certainUntilMs` uses `clock.now()`, and
   * `certainUntilWallMs` uses `clock.wallTime()`. Without `certainUntilMs`, ownership is always certain. Without
   * `certainUntilWallMs`, a suspend is not detected.
   */
  constructor(clock: Clock, certainUntilMs?: () => number, certainUntilWallMs = () => Number.POSITIVE_INFINITY) {
    this.#clock = clock;
    this.#certainUntilMs = certainUntilMs;
    this.#certainUntilWallMs = certainUntilWallMs;
  }

  /**
   * Updates `isCertain`. Call it after reading messages and before processing them, because the process may have
   * stalled in between.
   */
  refresh(): void {
    if (this.#certainUntilMs === undefined) return;
    const nowMs = this.#clock.now();
    if (nowMs >= this.#readWallFromMs) {
      this.#readWallFromMs = nowMs + WALL_EVERY_MS;
      this.#isOverByWall = this.#clock.wallTime() >= this.#certainUntilWallMs();
    }
    this.isCertain = !this.#isOverByWall && nowMs < this.#certainUntilMs();
  }
}
