// Limits the QoS 0 bytes queued for a client whose socket is congested. One allowance lasts until the client has caught
// up.
//
//   - The queue may grow for `burstMs`, up to `burstBytes`. If it is still growing after that, the client is too slow
//     for the traffic, and a longer queue would only add latency.
//   - After the first rejection every QoS 0 message is rejected, so that the queue drains and QoS 1 and 2 are not
//     starved.
//   - From half of the allowance on, the application's calls wait until the client has caught up. Nothing less counts as
//     progress, so that a slow client delays them only once in that time (limits/application-calls.ts).

import type { AwaitedBacklog } from '../../limits/application-calls.js';
import type { FlushScheduler } from './flush-scheduler.js';

export interface BurstLimits {
  readonly burstBytes: number;
  readonly burstMs: number;
  /**
   * The `burstMs` timer starts only when the queue exceeds this size. A smaller queue may hold just a few messages that
   * wait behind other traffic, such as retained messages.
   */
  readonly highWaterBytes: number;
}

/** The limit that caused QoS 0 messages to be dropped. */
export type BurstRefusal = 'burst' | 'node_queue';

export class Qos0BurstLimit implements AwaitedBacklog {
  readonly #limits: BurstLimits;
  readonly #flushScheduler: FlushScheduler;
  #endsAtMs: number | undefined;
  #peakBytes = 0;
  refusal: BurstRefusal | undefined;
  /** The size with the last message that was offered. */
  bytes = 0;
  onProgress: (() => void) | undefined;

  constructor(limits: BurstLimits, flushScheduler: FlushScheduler) {
    this.#limits = limits;
    this.#flushScheduler = flushScheduler;
  }

  /** Returns whether the queue may hold this many bytes of QoS 0. */
  admits(bytes: number): boolean {
    this.refusal ??= this.#refusalOf(bytes);
    this.bytes = bytes;
    if (this.refusal !== undefined) return false;
    this.#flushScheduler.outboundMemory.application?.waitIfFull(this);
    return true;
  }

  get makesCallsWait(): boolean {
    const { burstBytes, highWaterBytes } = this.#limits;
    return 2 * this.bytes > Math.min(burstBytes, this.#flushScheduler.outboundMemory.deferredShare(highWaterBytes));
  }

  /** Must be called when the client has caught up, or is gone. */
  end(): void {
    this.bytes = 0;
    this.onProgress?.();
  }

  #refusalOf(bytes: number): BurstRefusal | undefined {
    const { burstBytes, burstMs, highWaterBytes } = this.#limits;
    if (bytes > burstBytes) return 'burst';
    if (bytes > this.#flushScheduler.outboundMemory.deferredShare(highWaterBytes)) return 'node_queue';
    if (bytes <= Math.max(highWaterBytes, this.#peakBytes)) return undefined;
    const nowMs = this.#flushScheduler.clock.now();
    this.#endsAtMs ??= nowMs + burstMs;
    this.#peakBytes = bytes;
    return nowMs > this.#endsAtMs ? 'burst' : undefined;
  }
}
