import type { Clock } from '@robustmq/stdx/clock';

/**
 * The timestamps that a leader puts on commands. They start at the state's last timestamp and advance with this
 * machine's monotonic clock. The wall clock is not used for this, because it may be ahead on a new leader. All clients
 * would then look idle, and their deduplication records would be discarded.
 */
export class CommandTimestamps {
  readonly #clock: Clock;
  #timeMs: number;
  #readMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#timeMs = 0;
    this.#readMs = clock.now();
  }

  /** `stateMs` is the timestamp of the last applied command, or 0 if there is none. */
  next(stateMs: number): number {
    const nowMs = this.#clock.now();
    const passedMs = nowMs - this.#readMs;
    this.#readMs = nowMs;
    const timeMs = stateMs === 0 ? this.#clock.wallTime() : Math.max(stateMs, this.#timeMs + passedMs);
    this.#timeMs = timeMs;
    return Math.floor(timeMs);
  }
}
