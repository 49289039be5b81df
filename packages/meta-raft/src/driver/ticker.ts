// One ticker for all groups of a node.
//
// Ticks follow a fixed schedule, so a late tick does not shift the next one. Ticks therefore do not bunch up, and the
// tickers of different nodes do not become synchronized.
//
// After rest(), the ticker has no timer until wake(). It keeps its schedule, and the idle time does not count as a
// stall.

import type { Clock, Timer } from '@robustmq/stdx/clock';

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly tick: () => void;
  /** Called after an event-loop stall. */
  readonly stalled: (gapMs: number) => void;
}

export class Ticker {
  readonly #options: TickerOptions;
  #dueMs: number;
  #timer: Timer | undefined;
  #state: 'running' | 'resting' | 'stopped' = 'running';

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#dueMs = options.clock.now();
    this.#arm();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#timer?.cancel();
  }

  /** Suspends ticks until wake(). */
  rest(): void {
    if (this.#state !== 'running') return;
    this.#state = 'resting';
    this.#timer?.cancel();
  }

  wake(): void {
    if (this.#state !== 'resting') return;
    this.#state = 'running';
    const nowMs = this.#options.clock.now();
    if (nowMs < this.#dueMs) this.#wait(nowMs);
    else this.#arm();
  }

  #arm(): void {
    const { clock, tickMs } = this.#options;
    const nowMs = clock.now();
    const missed = Math.max(0, Math.floor((nowMs - this.#dueMs) / tickMs));
    this.#dueMs += (missed + 1) * tickMs;
    this.#wait(nowMs);
  }

  #wait(nowMs: number): void {
    this.#timer = this.#options.clock.setTimer(this.#dueMs - nowMs, () => this.#fire());
  }

  #fire(): void {
    const { clock, tickMs, stalled } = this.#options;
    const lateMs = clock.now() - this.#dueMs;
    this.#arm();
    if (lateMs < tickMs) {
      this.#tick();
      return;
    }
    stalled(lateMs);
    // A stall counts as one tick, and only after pending network input has been read. Node runs timers before it polls
    // sockets, so a stalled process would otherwise campaign while the leader's heartbeats wait in its sockets. Wait
    // two event-loop iterations: the first reads the sockets, and the second decodes the frames.
    clock.setImmediate(() => clock.setImmediate(() => this.#tick()));
  }

  #tick(): void {
    if (this.#state === 'running') this.#options.tick();
  }
}
