// A non-decreasing wall clock for in-memory records that are displayed later, such as events and chart points.
//
// If the wall clock is set back by an hour, older records would appear to be in the future for that hour. With this
// clock they keep their order, and are displayed as if the wall clock had always been correct.

import type { Clock } from './clock.js';
import { type Moment, momentOf } from './dual-clock-timestamp.js';

/**
 * The step of the charts. Corrections are multiples of it, so that records stay in their step, and smaller clock
 * changes are ignored.
 */
const STEP_MS = 5_000;

export class RecordTime {
  readonly #clock: Clock;
  #last: Moment;
  /** How far the wall clock lags this clock. */
  #behindMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#last = momentOf(clock);
  }

  /**
   * Returns Unix milliseconds that keep advancing when the wall clock is set back. They jump when it is set ahead,
   * because the machine may have been suspended.
   */
  now(): number {
    const moment = momentOf(this.#clock);
    const aheadMs = moment.wallMs - this.#last.wallMs - (moment.nowMs - this.#last.nowMs);
    this.#last = moment;
    if (Math.abs(aheadMs) >= STEP_MS)
      this.#behindMs = Math.max(0, Math.ceil((this.#behindMs - aheadMs) / STEP_MS) * STEP_MS);
    return moment.wallMs + this.#behindMs;
  }

  /** Returns the offset to subtract from a record's time for display, and to add to a time in a query. */
  behindMs(): number {
    this.now();
    return this.#behindMs;
  }
}
