// One ticker for all groups of a node.
//
// Ticks follow a fixed schedule, so a late tick does not shift the next one. Ticks therefore do not bunch up, and the
// tickers of different nodes do not become synchronized.
//
// After rest(), the ticker has no timer until wake(). It keeps its schedule, and the idle time does not count as a
// stall.
//
// After defer(), some ticks get no timer of their own. They are delivered late: by catchUp(), or before the next tick.

import type { Clock, Timer } from '@robustmq/stdx/clock';

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly tick: () => void;
  /** Called in place of `tick` for a deferred tick. */
  readonly deferredTick: () => void;
  /** Called after an event-loop stall. */
  readonly stalled: (gapMs: number) => void;
}

export class Ticker {
  readonly #options: TickerOptions;
  /** When the next undelivered tick is due. */
  #dueMs: number;
  /** The number of ticks from `#dueMs` on that come before the timer. */
  #deferred = 0;
  /** Whether a tick was delivered since the timer was last moved. This limits how often a busy node moves it. */
  #hasTicked = true;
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
    this.#deferred = 0;
    this.#timer?.cancel();
  }

  wake(): void {
    if (this.#state !== 'resting') return;
    this.#state = 'running';
    const nowMs = this.#options.clock.now();
    if (nowMs < this.#dueMs) this.#wait(nowMs);
    else this.#arm();
  }

  /** Sets the timer to the tick after the next `ticks`, which must have no effect other than being counted. */
  defer(ticks: number): void {
    if (this.#state !== 'running' || ticks === this.#deferred) return;
    const nowMs = this.#options.clock.now();
    if (ticks > this.#deferred && (!this.#hasTicked || nowMs >= this.#dueMs)) return;
    this.#hasTicked = false;
    this.#deferred = ticks;
    this.#timer?.cancel();
    this.#wait(nowMs);
  }

  /** Delivers the deferred ticks whose time has passed. */
  catchUp(): void {
    if (this.#deferred > 0 && this.#state === 'running') this.#deliverDeferred(this.#options.clock.now());
  }

  #deliverDeferred(untilMs: number): void {
    while (this.#deferred > 0 && this.#dueMs <= untilMs) {
      this.#deferred--;
      this.#dueMs += this.#options.tickMs;
      this.#hasTicked = true;
      this.#options.deferredTick();
    }
  }

  #arm(): void {
    const { clock, tickMs } = this.#options;
    const nowMs = clock.now();
    const missed = Math.max(0, Math.floor((nowMs - this.#dueMs) / tickMs));
    this.#dueMs += (missed + 1) * tickMs;
    this.#wait(nowMs);
  }

  #wait(nowMs: number): void {
    const { clock, tickMs } = this.#options;
    this.#timer = clock.setTimer(this.#dueMs + this.#deferred * tickMs - nowMs, () => this.#fire());
  }

  #fire(): void {
    const { clock, tickMs, stalled } = this.#options;
    this.#deliverDeferred(Number.POSITIVE_INFINITY);
    this.#hasTicked = true;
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
