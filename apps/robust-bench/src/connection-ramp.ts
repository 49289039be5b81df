// Opens many connections, with limited concurrency and rate.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { BenchError } from './errors.js';
import { Histogram } from './histogram.js';

export interface RampPlan {
  readonly count: number;
  /** The maximum number of concurrent handshakes. */
  readonly concurrency: number;
  /** Connects per second; 0 is unlimited. */
  readonly rate: number;
  /** Opens connection i. The caller must then call onReady(i) or fail(). */
  readonly open: (number: number) => void;
}

/** The broker is considered unavailable if no handshake completes for this long. */
const TIMEOUT_MS = 30_000;
/** The interval at which the rate and the timeout are checked. */
const POLL_MS = 5;

export class ConnectionRamp {
  readonly #plan: RampPlan;
  readonly #clock: Clock;
  readonly #openedAtMs: Float64Array;
  #opened = 0;
  #ready = 0;
  #startMs = 0;
  #progressMs = 0;
  #timer: Timer | undefined;
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined;
  /** The time from connecting until each connection was ready, in microseconds. */
  readonly handshakes = new Histogram();
  /** The total time to open all connections, in milliseconds. */
  tookMs = 0;

  constructor(plan: RampPlan, clock: Clock) {
    this.#plan = plan;
    this.#clock = clock;
    this.#openedAtMs = new Float64Array(plan.count);
  }

  get readyCount(): number {
    return this.#ready;
  }

  /** Resolves when all connections are ready. Throws UNAVAILABLE, or the error passed to fail(). */
  async run(): Promise<void> {
    this.#startMs = this.#clock.now();
    this.#progressMs = this.#startMs;
    const done = new Promise<void>((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
    this.#poll();
    try {
      await done;
    } finally {
      this.#timer?.cancel();
      this.tookMs = this.#clock.now() - this.#startMs;
    }
  }

  onReady(number: number): void {
    const nowMs = this.#clock.now();
    this.#ready++;
    this.#progressMs = nowMs;
    this.handshakes.record((nowMs - (this.#openedAtMs[number] ?? nowMs)) * 1000);
    if (this.#ready === this.#plan.count) this.#settle?.resolve();
    else this.#openMore();
  }

  fail(error: unknown): void {
    this.#settle?.reject(error);
  }

  #poll(): void {
    this.#openMore();
    if (this.#clock.now() - this.#progressMs > TIMEOUT_MS && this.#opened > this.#ready) {
      this.fail(
        new BenchError(
          'UNAVAILABLE',
          `the broker accepted ${this.#ready} of ${this.#plan.count} connections and then none for ${TIMEOUT_MS / 1000} s`,
        ),
      );
      return;
    }
    this.#timer = this.#clock.setTimer(POLL_MS, () => this.#poll());
  }

  #openMore(): void {
    const { count, concurrency, rate, open } = this.#plan;
    const nowMs = this.#clock.now();
    const allowed = rate === 0 ? count : Math.min(count, 1 + Math.floor(((nowMs - this.#startMs) * rate) / 1000));
    while (this.#opened < allowed && this.#opened - this.#ready < concurrency) {
      const number = this.#opened++;
      this.#openedAtMs[number] = nowMs;
      open(number);
    }
  }
}
