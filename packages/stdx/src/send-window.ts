// Estimates how many bytes a sender should keep in flight on one link: enough to cover the bandwidth-delay product, and
// so few that whatever is sent next waits only briefly. It needs no knowledge of the rate. Pure.

import { KiB, MiB } from './byte-size.js';

const BYTES_MIN = 64 * KiB;
/** The window of a link that has not been measured. A link with a smaller one is narrow. */
const INITIAL_BYTES = MiB;
const BYTES_MAX = 32 * MiB;
/** A sender that waits one round trip after each window still uses three quarters of the link. */
const ROUND_TRIPS = 4;
/** A window takes at least this long, which covers a busy peer, and a route that has become longer since it was measured. */
const TARGET_MS_MIN = 400;
const TARGET_MS_MAX = 750;
/** So little data is never late because of the rate. */
const SMALL_BYTES = BYTES_MIN / 2;
/** A short burst may pass faster than the link's lasting rate. */
const GROWTH_MAX = 8;

export class SendWindow {
  #bytes = INITIAL_BYTES;
  #roundTripMs = TARGET_MS_MAX;

  /** What the link carries in about half a second. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The window for a transfer that shares the link with urgent data. It exceeds 1 MiB only because of distance. */
  get bulkBytes(): number {
    const share = Math.min(1, (ROUND_TRIPS * this.#roundTripMs) / this.#targetMs);
    return Math.max(Math.min(this.#bytes, INITIAL_BYTES), Math.floor(this.#bytes * share));
  }

  get isNarrow(): boolean {
    return this.#bytes < INITIAL_BYTES;
  }

  get #targetMs(): number {
    return Math.max(TARGET_MS_MIN, Math.min(ROUND_TRIPS * this.#roundTripMs, TARGET_MS_MAX));
  }

  /** Records that the peer has confirmed data. `inFlightBytes` counts that data and what was ahead of it when it was sent. */
  onConfirmed(inFlightBytes: number, tookMs: number): void {
    this.#roundTripMs = Math.min(this.#roundTripMs, tookMs);
    const targetMs = this.#targetMs;
    const carriedBytes = Math.floor((inFlightBytes * targetMs) / Math.max(tookMs, 1));
    if (tookMs <= targetMs) {
      const provenBytes = Math.min(carriedBytes, Math.max(INITIAL_BYTES, GROWTH_MAX * inFlightBytes), BYTES_MAX);
      this.#bytes = Math.max(this.#bytes, provenBytes);
    } else if (inFlightBytes >= SMALL_BYTES) this.#bytes = Math.max(BYTES_MIN, Math.min(this.#bytes, carriedBytes));
  }
}
