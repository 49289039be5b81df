// Limits the memory of the responses that have not left the process. Fetches wait before the budget is full, so that
// records cannot crowd out the other responses, which cannot wait. Long before that, their responses shrink, so that
// clients which do not read leave room for those that do.

import { KiB } from '@robustmq/stdx/byte-size';
import { Watermark } from '@robustmq/stdx/watermark';

/** A response of this size is always sent, so that heartbeats and commits continue while the budget is full. */
export const SMALL_RESPONSE_BYTES = 16 * KiB;
const FETCH_SHARE = 7 / 8;
/** While memory is short, one Fetch takes this part of what is left for fetches. */
const SHORT_FETCH_SHARE = 1 / 64;

export class ResponseBudget {
  readonly #bytesMax: number;
  readonly #released = new Watermark(0);
  #taken = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#taken - this.#released.value;
  }

  get isShort(): boolean {
    return this.bytes > this.#bytesMax / 2;
  }

  /** The limit on the records of one Fetch, from which the first is exempt. */
  get fetchBytesMax(): number {
    if (!this.isShort) return Number.POSITIVE_INFINITY;
    return Math.max(0, this.#bytesMax * FETCH_SHARE - this.bytes) * SHORT_FETCH_SHARE;
  }

  get blocksFetches(): boolean {
    return this.bytes > this.#bytesMax * FETCH_SHARE;
  }

  /** Changes the size of one response. Returns false, and changes nothing, if it may not grow. */
  resize(from: number, to: number): boolean {
    if (to <= from) this.#released.raise(this.#released.value + from - to);
    else if (to <= SMALL_RESPONSE_BYTES || this.bytes <= this.#bytesMax) this.#taken += to - from;
    else return false;
    return true;
  }

  /** Resolves when enough has been released for fetches to continue. Rejects when the signal aborts. */
  waitForRoom(signal: AbortSignal): Promise<void> {
    return this.#released.reaches(this.#taken - this.#bytesMax * FETCH_SHARE, { signal });
  }
}
