// How much QoS 0 may be queued for a client whose socket is congested. One allowance lasts until the client has caught
// up.
//
//   - The queue may grow for `burstMs`, up to `burstBytes`. If it still grows after that, the client is too slow for
//     the traffic, and a longer queue would only make its messages older.
//   - After the first refusal everything is refused. So the queue drains, and QoS 1 and 2 get their turn.

import type { WriteTurn } from './write-turn.js';

export interface BurstLimits {
  readonly burstBytes: number;
  readonly burstMs: number;
  /** A queue below this is a trickle beside other traffic, such as retained messages: `burstMs` has not begun. */
  readonly highWaterBytes: number;
}

/** The limit that makes QoS 0 be dropped. */
export type BurstRefusal = 'burst' | 'node_queue';

export class BurstAllowance {
  readonly #limits: BurstLimits;
  readonly #turn: WriteTurn;
  #endsAtMs: number | undefined;
  #peakBytes = 0;
  refusal: BurstRefusal | undefined;

  constructor(limits: BurstLimits, turn: WriteTurn) {
    this.#limits = limits;
    this.#turn = turn;
  }

  /** Whether the queue may hold this many bytes of QoS 0. */
  admits(bytes: number): boolean {
    this.refusal ??= this.#refusalOf(bytes);
    return this.refusal === undefined;
  }

  #refusalOf(bytes: number): BurstRefusal | undefined {
    const { burstBytes, burstMs, highWaterBytes } = this.#limits;
    if (bytes > burstBytes) return 'burst';
    if (bytes > this.#turn.waiting.deferredShare(highWaterBytes)) return 'node_queue';
    if (bytes <= Math.max(highWaterBytes, this.#peakBytes)) return undefined;
    const nowMs = this.#turn.clock.now();
    this.#endsAtMs ??= nowMs + burstMs;
    this.#peakBytes = bytes;
    return nowMs > this.#endsAtMs ? 'burst' : undefined;
  }
}
