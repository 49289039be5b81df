// Measures the latency of PUBACK and PUBREC. Only one message is timed at a time. This samples every message under
// light load, and has negligible cost under heavy load.

import type { Clock } from '@robustmq/stdx/clock';

export interface AckStats {
  /** Messages acknowledged in the event-loop iteration in which they arrived. */
  readonly atOnce: number;
  /** Messages acknowledged after they were stored or confirmed by peers. */
  readonly later: number;
  /** The number of sampled `later` acknowledgements, and their total latency. */
  readonly timed: number;
  readonly timedMs: number;
}

/** Counts and times the acknowledgements of QoS 1 and 2 messages. */
export class AckLatency {
  readonly #clock: Clock;
  atOnce = 0;
  #later = 0;
  #timed = 0;
  #timedMs = 0;
  #message: object | undefined;
  #sinceMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get numbers(): AckStats {
    return { atOnce: this.atOnce, later: this.#later, timed: this.#timed, timedMs: this.#timedMs };
  }

  begun(message: object): void {
    this.#later++;
    if (this.#message !== undefined) return;
    this.#message = message;
    this.#sinceMs = this.#clock.now();
  }

  ended(message: object): void {
    if (message !== this.#message) return;
    this.#message = undefined;
    this.#timed++;
    this.#timedMs += this.#clock.now() - this.#sinceMs;
  }
}
