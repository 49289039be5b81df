// Lets the large appends of all clients take turns. Concurrent ones would multiply the writer's memory, and a small append
// would wait behind all of them. A reservation is advisory: an append without one is accepted too.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';

/** What a small append may have to wait for. One append of any size is always admitted. */
const RESERVED_BYTES_MAX = 4 * MiB;
/** A client that is cut off or paused delays the others no longer than this. */
const HOLD_MS_MAX = 5000;

export interface ReservationRequest {
  readonly bytes: number;
  onGranted(): void;
  onExpired(): void;
}

export class AppendReservations {
  readonly #clock: Clock;
  readonly #waiting = new Set<ReservationRequest>();
  readonly #granted = new Map<ReservationRequest, Timer>();
  #bytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#waiting.size + this.#granted.size;
  }

  request(request: ReservationRequest): void {
    this.#waiting.add(request);
    this.#grantWaiting();
  }

  /** Releases a reservation, or cancels a request. Idempotent. */
  release(request: ReservationRequest): void {
    this.#waiting.delete(request);
    this.#granted.get(request)?.cancel();
    if (this.#granted.delete(request)) this.#bytes -= request.bytes;
    this.#grantWaiting();
  }

  close(): void {
    const requests = [...this.#granted.keys(), ...this.#waiting];
    this.#waiting.clear();
    for (const request of requests) this.#expire(request);
  }

  #grantWaiting(): void {
    for (const request of this.#waiting) {
      if (this.#bytes > 0 && this.#bytes + request.bytes > RESERVED_BYTES_MAX) return;
      this.#waiting.delete(request);
      const expiry = this.#clock.setTimer(HOLD_MS_MAX, () => this.#expire(request));
      this.#granted.set(request, expiry);
      this.#bytes += request.bytes;
      request.onGranted();
    }
  }

  #expire(request: ReservationRequest): void {
    request.onExpired();
    this.release(request);
  }
}
