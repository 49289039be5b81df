// Limits how many requests the API accepts. Publishes have their own limits, because backends send them in bulk.

import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { formatInteger } from '@robustmq/stdx/internal/wording';
import { OperationError } from '../operations/operation-error.js';
import { RateLimiter } from './rate-limiter.js';

/** Per user and second. A page sends about five requests when it loads. */
const RATES = { requests: 50, publishes: 10_000 } as const;
/** Publishes that wait for storage must leave connections for other requests. */
const PUBLISHES_IN_PROGRESS_MAX = 56;
/** The part of the node's memory for request bodies. Each is copied about four times while it is parsed. */
const BODY_SHARE = 1 / 32;
/** A body of this size is always read, so that large ones lock out no login or command. */
const SMALL_BODY_BYTES = 16 * KiB;

/** The memory of one request's body, which counts until this is disposed of. */
export interface BodyReservation extends Disposable {
  /** Errors: TOO_MANY_REQUESTS. */
  grow(bytes: number): void;
}

export class RequestLimits {
  readonly #limiters: Readonly<Record<keyof typeof RATES, RateLimiter>>;
  readonly #bodyBytesMax: number;
  #publishesInProgress = 0;
  #bodyBytes = 0;

  constructor(clock: Clock, memoryLimitBytes = Number.POSITIVE_INFINITY) {
    this.#bodyBytesMax = memoryLimitBytes * BODY_SHARE;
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

  /** Counts the bytes as they arrive, so that a declared length takes nothing from others. */
  beginBody(): BodyReservation {
    let held = 0;
    return {
      grow: (bytes) => {
        if (held + bytes > SMALL_BODY_BYTES && this.#bodyBytes + bytes > this.#bodyBytesMax)
          throw refusal(
            'Not run: the memory for request bodies is full. Try again, or send fewer large ones at once.',
            1,
          );
        held += bytes;
        this.#bodyBytes += bytes;
      },
      [Symbol.dispose]: () => {
        this.#bodyBytes -= held;
      },
    };
  }
}

const refusal = (detail: string, retryAfterSeconds: number): OperationError =>
  new OperationError('TOO_MANY_REQUESTS', detail, { retryAfterSeconds });
