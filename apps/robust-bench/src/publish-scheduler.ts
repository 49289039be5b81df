// Schedules the publishers. A publisher sends as soon as its window allows or, with a fixed rate, when its next message
// is due.
//
// There is one pass over all publishers per event-loop iteration, after all input has been read. With a fixed rate, a
// timer fires shortly before the next due time, and the event loop spins until then. Spinning is needed because timers
// have only millisecond resolution, and latency is measured from the due time.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Publisher, Schedule } from './publisher.js';

/** Spinning starts this long before a message is due. */
const SPIN_MS = 2;

export interface Pace {
  /** The total publish rate in messages per second; 0 is unlimited. */
  readonly rate: number;
  /** The offset from clock.now() to the system-wide monotonic clock. */
  readonly originMs: number;
}

export class PublishScheduler {
  readonly #publishers: readonly Publisher[];
  readonly #clock: Clock;
  readonly #pace: Pace;
  readonly #schedule: { -readonly [K in keyof Schedule]: Schedule[K] };
  #state: 'stopped' | 'waiting' | 'scheduled' = 'stopped';
  #timer: Timer | undefined;
  readonly #pass = (): void => this.#sendAll();

  constructor(publishers: readonly Publisher[], clock: Clock, pace: Pace) {
    this.#publishers = publishers;
    this.#clock = clock;
    this.#pace = pace;
    const { rate, originMs } = pace;
    this.#schedule = { nowMs: 0, startMs: 0, spacingMs: rate === 0 ? 0 : 1000 / rate, originMs };
  }

  start(): void {
    this.#schedule.startMs = this.#clock.now();
    this.#state = 'waiting';
    this.wake();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#timer?.cancel();
  }

  /** Schedules a pass in this event-loop iteration, because a publisher may be able to send. */
  wake(): void {
    if (this.#state !== 'waiting') return;
    this.#state = 'scheduled';
    this.#clock.setImmediate(this.#pass);
  }

  #sendAll(): void {
    if (this.#state === 'stopped') return;
    this.#state = 'waiting';
    const schedule = this.#schedule;
    schedule.nowMs = this.#clock.now();
    let more = false;
    for (const publisher of this.#publishers) {
      if (publisher.send(schedule) === 'more') more = true;
    }
    if (more) this.wake();
    else if (this.#pace.rate > 0) this.#waitForDue();
  }

  #waitForDue(): void {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const publisher of this.#publishers) {
      if (!publisher.blocked) dueMs = Math.min(dueMs, publisher.nextDueMs(this.#schedule));
    }
    const leftMs = dueMs - this.#clock.now();
    if (leftMs <= SPIN_MS) this.wake();
    else if (Number.isFinite(leftMs)) {
      this.#timer?.cancel();
      this.#timer = this.#clock.setTimer(leftMs - SPIN_MS / 2, () => this.wake());
    }
  }
}
