// Says when a topic was changed, on this broker's clock, so that a late will or delayed message can be ordered against it.
//
// A timestamp in the future comes from an earlier run or a peer whose clock was ahead. It says nothing about order, but
// the change is no newer than its arrival here. A peer's clock is considered only for a change that has arrived with a
// timestamp which the local clock does not explain, because it could make any old change look new.

import { type Clock, rebased } from '@robustmq/stdx/clock';
import { CLOCK_SKEW_MS_MAX, originOf, steppedSince } from '@robustmq/stdx/clock-steps';
import { deleteOldest } from './evict-oldest-map-entry.js';

/** Without its entry, a change counts as old for as long as its timestamp is in the future. */
const ARRIVALS_MAX = 100_000;
/** Less than the time in which a peer's failure is detected, so such a change still precedes its client's will. */
const HEALTHY_SKEW_MS = 250;

export class ChangeOrder {
  readonly #clock: Clock;
  /** The monotonic time at which each change with such a timestamp arrived. */
  readonly #arrivals = new Map<string, number>();
  /** Once loaded, the small skew of healthy peers is not tracked, because that would add an entry for most of their changes. */
  #isLoaded = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  onLoaded(): void {
    this.#isLoaded = true;
  }

  /** Called for each stored change. */
  onChange(topicName: string, stampMs: number): void {
    if (this.#arrivals.size > 0) this.#arrivals.delete(topicName);
    const aheadMs = stampMs - this.#clock.wallTime();
    if (this.#isLoaded ? aheadMs <= HEALTHY_SKEW_MS && aheadMs >= -CLOCK_SKEW_MS_MAX : aheadMs <= 0) return;
    this.#arrivals.set(topicName, Math.floor(this.#clock.now()));
    if (this.#arrivals.size > ARRIVALS_MAX) deleteOldest(this.#arrivals);
  }

  /** Returns the time of the topic's last stored change, whose timestamp is `stampMs`. */
  timeOf(topicName: string, stampMs: number): number {
    const clock = this.#clock;
    const nowMs = clock.wallTime();
    const arrivedMs = this.#arrivals.get(topicName);
    const timeMs =
      arrivedMs === undefined
        ? stampMs + steppedSince(clock.steps?.all ?? [], stampMs, nowMs)
        : rebased(clock, stampMs);
    // The clock had passed the timestamp when it was set back, so the change precedes that step.
    const isAhead = timeMs > nowMs + CLOCK_SKEW_MS_MAX;
    const step = isAhead ? clock.steps?.own.findLast((one) => one.byMs < 0 && stampMs <= originOf(one)) : undefined;
    if (step !== undefined && step.atMs <= nowMs) return step.atMs;
    if (arrivedMs !== undefined) return Math.min(timeMs, nowMs - Math.ceil(clock.now() - arrivedMs));
    if (timeMs <= nowMs) return timeMs;
    return stampMs <= nowMs + CLOCK_SKEW_MS_MAX ? stampMs : Number.NEGATIVE_INFINITY;
  }
}
