// Limits how many requests the API accepts. Publishes have their own limits, because backends send them in bulk.

import type { Clock } from '@robustmq/stdx/clock';
import { formatInteger } from '@robustmq/stdx/internal/wording';
import { OperationError } from '../operations/operation-error.js';
import { RateLimiter } from './rate-limiter.js';

/** Per user and second. A page sends about five requests when it loads. */
const RATES = { requests: 50, publishes: 10_000 } as const;
/** Below the HTTP server's 64 connections, so that publishes which wait for storage cannot lock out health probes. */
const PUBLISHES_IN_PROGRESS_MAX = 56;

export class RequestLimits {
  readonly #limiters: Readonly<Record<keyof typeof RATES, RateLimiter>>;
  #publishesInProgress = 0;

  constructor(clock: Clock) {
    const perSecond = (times: number) => new RateLimiter(clock, { times, periodMs: 1000 });
    this.#limiters = { requests: perSecond(RATES.requests), publishes: perSecond(RATES.publishes) };
  }

  /** Errors: TOO_MANY_REQUESTS. */
  count(kind: keyof typeof RATES, user: string): void {
    const retryAfterSeconds = this.#limiters[kind].secondsLeft(user);
    if (retryAfterSeconds !== undefined)
      throw refusal(`The limit of ${formatInteger(RATES[kind])} ${kind} per second was exceeded.`, retryAfterSeconds);
    this.#limiters[kind].use(user);
  }

  /** A publish is in progress until the result is disposed of, even if its caller has left. Errors: TOO_MANY_REQUESTS. */
  beginPublish(): Disposable {
    if (this.#publishesInProgress === PUBLISHES_IN_PROGRESS_MAX)
      throw refusal(`Not published: this node has ${PUBLISHES_IN_PROGRESS_MAX} publishes in progress.`, 1);
    this.#publishesInProgress++;
    return { [Symbol.dispose]: () => void this.#publishesInProgress-- };
  }
}

const refusal = (detail: string, retryAfterSeconds: number): OperationError =>
  new OperationError('TOO_MANY_REQUESTS', detail, { retryAfterSeconds });
