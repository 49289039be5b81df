// Detects a hung disk: a write that neither completes nor fails, as on a dying disk or a disconnected network volume.
// Without detection, clients would wait until the node is restarted.
//
// A slow disk is tolerated, because syncs of one or two seconds are common on cloud volumes and busy machines.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { WriteWatch } from '@robustmq/wal';
import type { DiskState } from '../model/disk-state.js';
import { isLate } from '../model/process-pause-detection.js';

/**
 * After a hang, peers avoid the disk because it may hang again. They avoid it for this multiple of the write timeout.
 */
const STEADY_AFTER = 6;

export class HangDetector implements WriteWatch {
  readonly #hangMs: number;
  readonly #clock: Clock;
  readonly #state: DiskState;
  #beganMs: number | undefined;
  /** The time from which the write timeout is measured. */
  #fromMs = 0;
  /** One timer serves all writes, because there may be thousands a second. */
  #timer: Timer | undefined;
  #steadyFromMs = Number.NEGATIVE_INFINITY;

  constructor(
    { diskHangMs }: { readonly diskHangMs: number },
    deps: { readonly clock: Clock; readonly state: DiskState },
  ) {
    this.#hangMs = diskHangMs;
    this.#clock = deps.clock;
    this.#state = deps.state;
  }

  /** Whether the disk is hung or was hung recently. */
  get isUnstable(): boolean {
    return this.#state.hangs || this.#clock.now() < this.#steadyFromMs;
  }

  began(): void {
    assert(this.#beganMs === undefined, 'the log writes one group at a time');
    this.#beganMs = this.#clock.now();
    this.#fromMs = this.#beganMs;
    if (this.#timer === undefined) this.#checkIn(this.#hangMs);
  }

  ended(): void {
    assert(this.#beganMs !== undefined, 'a write ends once');
    const nowMs = this.#clock.now();
    if (this.#state.hangs) {
      this.#state.endHang(nowMs - this.#beganMs);
      this.#steadyFromMs = nowMs + STEADY_AFTER * this.#hangMs;
    }
    this.#beganMs = undefined;
  }

  #checkIn(ms: number): void {
    const dueMs = this.#clock.now() + ms;
    this.#timer = this.#clock.setTimer(ms, () => this.#check(dueMs));
  }

  #check(dueMs: number): void {
    this.#timer = undefined;
    const beganMs = this.#beganMs;
    if (beganMs === undefined) return; // the next write sets the timer
    const nowMs = this.#clock.now();
    if (isLate(this.#clock, dueMs)) this.#fromMs = nowMs; // the process was paused, so restart the timeout
    const leftMs = this.#fromMs + this.#hangMs - nowMs;
    if (leftMs > 0) {
      this.#checkIn(leftMs);
      return;
    }
    // After a short process pause, the write may have completed already. Let the event loop deliver the completion
    // first.
    this.#clock.setImmediate(() => {
      if (this.#beganMs === beganMs) this.#state.hang(this.#reason(beganMs));
    });
  }

  #reason(beganMs: number): string {
    const atMs = this.#clock.wallTime() - (this.#clock.now() - beganMs);
    const at = new Date(atMs).toISOString();
    return `a write that started at ${at} has not completed; check the disk, or the volume and its network`;
  }
}
