// Detects a hung disk: work that neither completes nor fails, as on a dying disk or a disconnected network volume.
// Only time in which the process has run counts, so that a paused, starved or busy process does not blame its disk.

import type { Clock, Timer } from '@robustmq/stdx/clock';

/** The time until a write is first checked. Nearly all have completed by then. */
const FIRST_CHECK_MS = 1_000;
const CHECK_INTERVAL_MS = 100;
/**
 * Any longer gap between two later checks counts as this long. A write of several steps needs an event-loop iteration
 * for each, so a few long iterations must not add up to the limit.
 */
const GAP_MS_MAX = 250;

/** The rule, for a caller that has its own ticks. @internal */
export class StallDetector {
  readonly #limitMs: number;
  #position = 0;
  #waitedMs = 0;

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
  }

  get remainingMs(): number {
    return this.#limitMs - this.#waitedMs;
  }

  get waitedMs(): number {
    return this.#waitedMs;
  }

  get isStalled(): boolean {
    return this.remainingMs <= 0;
  }

  /** `position` is any number that changes when work completes. `ranMs` is the length of a tick, without any pause. */
  tick({ position, hasWork }: { readonly position: number; readonly hasWork: boolean }, ranMs: number): void {
    this.#waitedMs = hasWork && position === this.#position ? this.#waitedMs + ranMs : 0;
    this.#position = position;
  }
}

interface PendingWrite {
  readonly startedMs: number;
}

/** Applies the rule to the oldest of a disk's writes. It has no timer while the disk is idle. @internal */
export class PendingWrites {
  readonly #clock: Clock;
  readonly #detector: StallDetector;
  readonly #onStall: (() => void) | undefined;
  /** Oldest first. */
  readonly #writes = new Set<PendingWrite>();
  #position = 0;
  #tickedMs = 0;
  /** One timer serves all writes, because there may be thousands a second. */
  #timer: Timer | undefined;

  constructor(limitMs: number, clock: Clock, onStall?: () => void) {
    this.#clock = clock;
    this.#detector = new StallDetector(limitMs);
    this.#onStall = onStall;
  }

  get isStalled(): boolean {
    return this.#detector.isStalled;
  }

  /** The age of the oldest write, or 0. */
  get pendingMs(): number {
    const [oldest] = this.#writes;
    return oldest ? this.#clock.now() - oldest.startedMs : 0;
  }

  begin(): PendingWrite {
    const write = { startedMs: this.#clock.now() };
    this.#writes.add(write);
    if (this.#writes.size === 1) this.#restart(write.startedMs);
    return write;
  }

  end(write: PendingWrite): void {
    const [oldest] = this.#writes;
    this.#writes.delete(write);
    if (write === oldest) this.#restart(this.#clock.now());
  }

  get #gapMsMax(): number {
    return this.#detector.waitedMs === 0 ? FIRST_CHECK_MS : GAP_MS_MAX;
  }

  #restart(nowMs: number): void {
    this.#position++;
    this.#tick(nowMs);
  }

  #tick(nowMs: number): void {
    const hasWork = this.#writes.size > 0;
    this.#detector.tick({ position: this.#position, hasWork }, Math.min(nowMs - this.#tickedMs, this.#gapMsMax));
    this.#tickedMs = nowMs;
    if (this.isStalled) this.#onStall?.();
    else if (hasWork) {
      const { waitedMs, remainingMs } = this.#detector;
      const delayMs = Math.min(remainingMs, waitedMs === 0 ? FIRST_CHECK_MS : CHECK_INTERVAL_MS);
      this.#timer ??= this.#clock.setTimer(delayMs, () => this.#onTimer(), 'aligned');
    }
  }

  #onTimer(): void {
    const check = (): void => {
      this.#timer = undefined;
      this.#tick(this.#clock.now());
    };
    // After a pause, the write may have completed already. Timers run before the event loop delivers that.
    const mayStall = this.#detector.remainingMs <= Math.min(this.#clock.now() - this.#tickedMs, this.#gapMsMax);
    if (this.#writes.size > 0 && mayStall) this.#clock.setImmediate(check);
    else check();
  }
}
