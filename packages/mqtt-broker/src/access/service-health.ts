// Tracks whether an external service that access control depends on is failing or overloaded.

import type { Clock } from '@robustmq/stdx/clock';

/** A service is called on demand, so its recovery may go unnoticed. An older failure is therefore not reported. */
const FAILURE_AGE_MS_MAX = 600_000;
/** A shorter overload is a burst, which needs no operator. */
const OVERLOAD_MS_MIN = 10_000;
/** An overload has ended after this time without a sign of it. */
const OVERLOAD_GAP_MS = 5000;

export class ServiceHealth {
  readonly #clock: Clock;
  #failure: { readonly message: string; readonly atMs: number } | undefined;
  #overload: { readonly message: string; readonly sinceMs: number; readonly atMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The cause and the remedy, if the latest request has failed or an overload lasts. */
  get problem(): string | undefined {
    const failure = this.#failure;
    const overload = this.#overload;
    const nowMs = this.#clock.now();
    if (failure && nowMs - failure.atMs < FAILURE_AGE_MS_MAX) return failure.message;
    if (overload === undefined || nowMs - overload.atMs >= OVERLOAD_GAP_MS) return undefined;
    return overload.atMs - overload.sinceMs >= OVERLOAD_MS_MIN ? overload.message : undefined;
  }

  /** Records that a request is delayed or turned away. While the service is failing, that shows no overload. */
  overloaded(message: string): void {
    if (this.#failure !== undefined) return;
    const atMs = this.#clock.now();
    const last = this.#overload;
    this.#overload = { message, atMs, sinceMs: last && atMs - last.atMs < OVERLOAD_GAP_MS ? last.sinceMs : atMs };
  }

  failed(message: string): void {
    this.#failure = { message, atMs: this.#clock.now() };
  }

  succeeded(): void {
    this.#failure = undefined;
  }
}
