// Tracks whether an external service that access control depends on is failing.

import type { Clock } from '@robustmq/stdx/clock';

/** A service is called on demand, so its recovery may go unnoticed. An older failure is therefore not reported. */
const FAILURE_AGE_MS_MAX = 600_000;

export class ServiceHealth {
  readonly #clock: Clock;
  #failure: { readonly message: string; readonly atMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The cause and the remedy, if the latest request has failed. */
  get problem(): string | undefined {
    const failure = this.#failure;
    return failure && this.#clock.now() - failure.atMs < FAILURE_AGE_MS_MAX ? failure.message : undefined;
  }

  failed(message: string): void {
    this.#failure = { message, atMs: this.#clock.now() };
  }

  succeeded(): void {
    this.#failure = undefined;
  }
}
