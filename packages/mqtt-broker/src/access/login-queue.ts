// Queues the password checks of logins. A check takes from 3 ms to a second, depending on the hash and the machine, so
// the queue is bounded by the measured time that it needs to drain.
//
// A device with a wrong password retries forever. Each wrong login is therefore hashed only once.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { LRUCache } from 'lru-cache';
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
/** While most checks fail, a repeated attempt is queued only below this backlog. */
const REPEAT_BACKLOG_MS_MAX = 1000;
const ATTEMPTS_MAX = 100_000;
/** Limits the delay that a check on a busy machine leaves behind. */
const REFUSAL_MS_MAX = 1000;

type Outcome = 'right' | 'wrong' | 'late';

export class LoginQueue {
  readonly #queue = new PasswordHashQueue(QUEUED_MAX);
  readonly #clock: Clock;
  readonly #backpressure: LoginBackpressure | undefined;
  /** The unsuccessful attempts, with the time of the check that found one wrong. */
  readonly #attempts = new LRUCache<string, number | 'unchecked'>({ maxSize: ATTEMPTS_MAX, sizeCalculation: () => 1 });
  #checkMs = INITIAL_CHECK_MS;
  #successRate = 1;

  constructor(clock: Clock, backpressure?: LoginBackpressure) {
    this.#clock = clock;
    this.#backpressure = backpressure;
  }

  get isFull(): boolean {
    return this.#queue.isFull || this.#backlogMs >= WAIT_MS_MAX;
  }

  /** Checks a login. `attempt` is a digest of everything that the outcome depends on. */
  async check(attempt: string, matches: () => Promise<boolean>, isAbandoned?: () => boolean): Promise<Outcome> {
    const earlier = this.#attempts.get(attempt);
    if (typeof earlier === 'number') {
      if (earlier > 0) await pause(this.#clock, earlier); // slows down a client that retries at once
      return 'wrong';
    }
    this.#attempts.set(attempt, 'unchecked');
    const yields = earlier !== undefined && this.#successRate < 0.5 && this.#backlogMs > REPEAT_BACKLOG_MS_MAX;
    if (yields || this.isFull) return 'late';
    return await this.run(async () => {
      const startMs = this.#clock.now();
      const isRight = await matches();
      if (isRight) this.#attempts.delete(attempt);
      else this.#attempts.set(attempt, Math.min(this.#clock.now() - startMs, REFUSAL_MS_MAX));
      return isRight;
    }, isAbandoned);
  }

  /** Queues a check. It is skipped as `late` if its client has left or timed out. */
  run(matches: () => Promise<boolean>, isAbandoned?: () => boolean): Promise<Outcome> {
    const queuedMs = this.#clock.now();
    const outcome = this.#queue.run(async () => {
      this.#reportBacklog();
      const startMs = this.#clock.now();
      if (isAbandoned?.() || startMs - queuedMs > CONNECTION_OPTIONS.admissionTimeoutMs.standard) return 'late';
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
    if (this.#successRate < 0.5 || this.#backlogMs <= CONGESTED_MS / 2)
      this.#backpressure?.report(this, { isCongested: false });
    else if (this.#backlogMs > CONGESTED_MS) this.#backpressure?.report(this, { isCongested: true });
  }
}
