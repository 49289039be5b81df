// Spaces the closes by which MQTT 3 publishers are refused. Each reconnects and resends its message at once, so a fleet
// would otherwise keep the broker busy with logins and wills, and other clients would wait for their CONNACK.

import type { Clock } from '@robustmq/stdx/clock';

/** A reconnect and its will take a few milliseconds of CPU time. */
const INTERVAL_MS = 20;
/** As long as a publisher may wait for storage. */
const DELAY_MS_MAX = 30_000;

export class RefusalPacer {
  readonly #clock: Clock;
  #nextTurnMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `close` at its turn, which is now unless others were refused just before. */
  inTurn(close: () => void): void {
    const nowMs = this.#clock.now();
    const delayMs = Math.min(Math.max(0, this.#nextTurnMs - nowMs), DELAY_MS_MAX);
    this.#nextTurnMs = nowMs + delayMs + INTERVAL_MS;
    if (delayMs === 0) close();
    else this.#clock.setTimer(delayMs, close);
  }
}
