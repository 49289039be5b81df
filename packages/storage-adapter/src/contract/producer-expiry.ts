// Decides when a shard forgets the producers that append a single message: those of wills and delayed messages.
//
// A running broker retries such a message for minutes, but a broker that has crashed retries it after any downtime. The
// age of an entry therefore advances only when the shard grows, which shows that a broker is running.

import type { ProducerState } from './idempotent-producer-table.js';

/** Stored entries have no other mark. The entries of all other producers are kept, because they fence lower epochs. */
const SINGLE_USE_ID = /^mqtt\/[^/]+\/(?:will|delayed)\//;
const EXPIRY_MS = 3_600_000;
/** A longer time without appends may have been downtime. */
const IDLE_MS_MAX = 600_000;

/** @internal */
export class ProducerExpiry {
  #last: { readonly atMs: number; readonly end: number } | undefined;
  /** The entries below this offset are at least `#ageMs` old. */
  #agingBelow: number | undefined;
  #ageMs = 0;

  /** Call it periodically, with the monotonic time and the log end. Returns a test for expired entries, if any are due. */
  advance(nowMs: number, end: number): ((id: string, state: ProducerState) => boolean) | undefined {
    const below = this.expiredBelow(nowMs, end);
    if (below === undefined) return undefined;
    return (id, { batches }) => SINGLE_USE_ID.test(id) && batches.every(({ firstOffset }) => firstOffset < below);
  }

  /** Like advance(), but returns the offset below which the single-use entries have expired. */
  expiredBelow(nowMs: number, end: number): number | undefined {
    if (end === this.#last?.end) return undefined;
    this.#ageMs += Math.min(nowMs - (this.#last?.atMs ?? nowMs), IDLE_MS_MAX);
    this.#last = { atMs: nowMs, end };
    this.#agingBelow ??= end;
    if (this.#ageMs < EXPIRY_MS) return undefined;
    const below = this.#agingBelow;
    this.#agingBelow = end;
    this.#ageMs = 0;
    return below;
  }
}
