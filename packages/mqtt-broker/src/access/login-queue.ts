// Queues the password checks of logins. A check takes from 3 ms to a second, depending on the hash and the machine, so
// the queue is bounded by the measured time that it needs to drain.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { LoginBackpressure } from '../limits/login-backpressure.js';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { HASH_CONCURRENCY, PasswordHashQueue } from './password-hash-queue.js';

const QUEUED_MAX = 4096;
const WAIT_MS_MAX = 12_800;
assert(WAIT_MS_MAX < CONNECTION_OPTIONS.admissionTimeoutMs.standard, 'a login must not outwait its admission');
/** Backpressure starts at this backlog, and ends at half of it. */
const CONGESTED_MS = 500;
/** The time of a wrong password, which is assumed until checks have been measured. */
const INITIAL_CHECK_MS = 200;
/** The weight of the latest check in the moving averages. */
const SMOOTHING = 1 / 8;

export class LoginQueue {
  readonly #queue = new PasswordHashQueue(QUEUED_MAX);
  readonly #clock: Clock;
  readonly #backpressure: LoginBackpressure | undefined;
  #checkMs = INITIAL_CHECK_MS;
  #successRate = 1;

  constructor(clock: Clock, backpressure?: LoginBackpressure) {
    this.#clock = clock;
    this.#backpressure = backpressure;
  }

  get isFull(): boolean {
    return this.#queue.isFull || this.#backlogMs >= WAIT_MS_MAX;
  }

  /** Queues a check. It is skipped as `late` if the checks before it took much longer than expected. */
  run(matches: () => Promise<boolean>): Promise<'right' | 'wrong' | 'late'> {
    const queuedMs = this.#clock.now();
    const outcome = this.#queue.run(async () => {
      this.#reportBacklog();
      const startMs = this.#clock.now();
      if (startMs - queuedMs > CONNECTION_OPTIONS.admissionTimeoutMs.standard) return 'late';
      const isRight = await matches();
      this.#checkMs += (this.#clock.now() - startMs - this.#checkMs) * SMOOTHING;
      this.#successRate += (Number(isRight) - this.#successRate) * SMOOTHING;
      return isRight ? 'right' : 'wrong';
    });
    this.#reportBacklog();
    return outcome;
  }

  get #backlogMs(): number {
    return (this.#queue.length * this.#checkMs) / HASH_CONCURRENCY;
  }

  /** A flood of wrong passwords causes no backpressure, which would also delay the clients that need no hash. */
  #reportBacklog(): void {
    if (this.#successRate < 0.5 || this.#backlogMs <= CONGESTED_MS / 2) this.#backpressure?.report(this, 'clear');
    else if (this.#backlogMs > CONGESTED_MS) this.#backpressure?.report(this, 'congested');
  }
}
