// Per-client rate limits. A client that exceeds a limit is throttled or disconnected.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { MqttError } from '../protocol/errors.js';
import { TokenBucket } from './token-bucket.js';

export interface ClientRateLimits {
  /** PUBLISH packets per second. 0 means no limit. */
  readonly messagesPerSecond: number;
  /** Bytes per second. 0 means no limit. */
  readonly bytesPerSecond: number;
  /** `slow` pauses reading until the rate is met, which causes TCP backpressure. `disconnect` closes with 0x96. */
  readonly exceeded: 'slow' | 'disconnect';
}

/** The inbound side of a connection. */
export interface RatedReader {
  /** Pauses reading until onRateAllows() is called. */
  onRateExceeded(limit: 'message_rate' | 'byte_rate'): void;
  onRateAllows(): void;
}

/** The minimum pause in milliseconds, which avoids setting a timer for every message. */
export const PAUSE_MS_MIN = 20;

export class ClientRateLimiter {
  readonly #clock: Clock;
  readonly #limits: ClientRateLimits;
  readonly #reader: RatedReader;
  readonly #messages: TokenBucket | undefined;
  readonly #bytes: TokenBucket | undefined;
  #pause: Timer | undefined;
  #pausedUntilMs = 0;

  constructor(limits: ClientRateLimits, deps: { readonly clock: Clock; readonly reader: RatedReader }) {
    const { clock, reader } = deps;
    const nowMs = clock.now();
    this.#clock = clock;
    this.#limits = limits;
    this.#reader = reader;
    if (limits.messagesPerSecond > 0) this.#messages = new TokenBucket(limits.messagesPerSecond, nowMs);
    if (limits.bytesPerSecond > 0) this.#bytes = new TokenBucket(limits.bytesPerSecond, nowMs);
  }

  /** Returns undefined if no limit is set, so that nothing needs to be counted. */
  static of(
    limits: ClientRateLimits,
    deps: { readonly clock: Clock; readonly reader: RatedReader },
  ): ClientRateLimiter | undefined {
    return limits.messagesPerSecond === 0 && limits.bytesPerSecond === 0
      ? undefined
      : new ClientRateLimiter(limits, deps);
  }

  /** Errors: RATE_EXCEEDED if the client must be disconnected. */
  onMessage(): void {
    const bucket = this.#messages;
    if (bucket !== undefined) this.#checkRate('message_rate', bucket.charge(1, this.#clock.now()));
  }

  /** Errors: RATE_EXCEEDED if the client must be disconnected. */
  onBytes(bytes: number): void {
    const bucket = this.#bytes;
    if (bucket !== undefined) this.#checkRate('byte_rate', bucket.charge(bytes, this.#clock.now()));
  }

  /** Called when the connection closes. */
  close(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
  }

  #checkRate(limit: 'message_rate' | 'byte_rate', debtMs: number): void {
    assert(debtMs >= 0, 'the debt must not be negative');
    if (debtMs === 0) return;
    if (this.#pause === undefined) this.#reader.onRateExceeded(limit);
    if (this.#limits.exceeded === 'disconnect') {
      throw new MqttError('RATE_EXCEEDED', `the client sends more than its ${limit.replace('_', ' ')} allows`);
    }
    const untilMs = this.#clock.now() + Math.max(debtMs, PAUSE_MS_MIN);
    if (this.#pause !== undefined && untilMs <= this.#pausedUntilMs) return;
    this.#pause?.cancel();
    this.#pausedUntilMs = untilMs;
    this.#pause = this.#clock.setTimer(untilMs - this.#clock.now(), () => {
      this.#pause = undefined;
      this.#reader.onRateAllows();
    });
  }
}
