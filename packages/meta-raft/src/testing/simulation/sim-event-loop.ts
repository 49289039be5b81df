// The event loop and clocks of a simulated cluster.
//
// Timers, turns, disk and database completions, and message arrivals are all events in one queue. All promises settle
// between two events. The seed therefore determines the order of events. An event that a process instance scheduled
// never fires after that instance has ended.

import { BinaryHeap } from '@robustmq/stdx/binary-heap';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { MicrotaskDrain } from './microtask-drain.js';

/** A machine, across all instances of the process on it. */
export interface SimHost {
  readonly id: number;
  /** The speed of its clock. */
  readonly rate: number;
  wallOffsetMs: number;
  life: number;
  pausedUntilMs: number;
}

export interface SimEvent {
  /** The host that scheduled the event; undefined for the simulation itself. */
  readonly host?: SimHost;
  /**
   * The process instance, by default the current one. With `any`, the event reaches whichever instance is running, like
   * a message.
   */
  readonly life?: 'any' | number;
  readonly source: 'timer' | 'turn' | 'disk' | 'wire' | 'script';
  readonly fire: () => void;
}

interface Queued {
  readonly host: SimHost | undefined;
  /** The instance in which the event must fire; undefined for any. */
  readonly boundTo: number | undefined;
  readonly source: SimEvent['source'];
  readonly fire: () => void;
  dueMs: number;
  rank: number;
  order: number;
  cancelled: boolean;
}

const RANK_ON_RESUME = { timer: -3, turn: -2, disk: -1, wire: -1, script: -1 } as const;
const SOURCES = ['timer', 'turn', 'disk', 'wire', 'script'] as const;
/** Ensures that rounding between clocks never makes a timer fire early on its own clock. */
const ROUNDING_MS = 1e-6;
const WALL_ORIGIN_MS = Date.UTC(2026, 0, 1);

export class SimWorld {
  readonly #queue = new BinaryHeap<Queued>(comesBefore);
  readonly #settled = new MicrotaskDrain();
  #nowMs = 0;
  #order = 0;
  #events = 0;
  #trace = 0x811c9dc5;

  /** The simulation time. A host's clock may run at a different rate. */
  get nowMs(): number {
    return this.#nowMs;
  }

  get events(): number {
    return this.#events;
  }

  /** A hash of all events and recorded values. */
  get trace(): number {
    return this.#trace >>> 0;
  }

  /** Adds values to the trace. */
  note(...values: readonly number[]): void {
    for (const value of values) this.#trace = Math.imul(this.#trace ^ (value | 0), 0x01000193);
  }

  schedule(delayMs: number, event: SimEvent): Timer {
    const { host, source, fire } = event;
    const queued: Queued = {
      host,
      boundTo: event.life === 'any' ? undefined : (event.life ?? host?.life),
      source,
      fire,
      dueMs: this.#nowMs + Math.max(0, delayMs),
      rank: 0,
      order: this.#order++,
      cancelled: false,
    };
    this.#queue.push(queued);
    return {
      cancel: () => {
        queued.cancelled = true;
      },
    };
  }

  /** Resolves after the delay, or never if the host's instance ends first. */
  passed(delayMs: number, event: Omit<SimEvent, 'fire'>): Promise<void> {
    return new Promise((resolve) => {
      this.schedule(delayMs, { ...event, fire: resolve });
    });
  }

  /** Returns the clock of the host's current instance. Its timers end with that instance. */
  clock(host: SimHost): Clock {
    const { life } = host;
    return {
      now: () => this.#nowMs * host.rate,
      wallTime: () => Math.floor(WALL_ORIGIN_MS + host.wallOffsetMs + this.#nowMs * host.rate),
      setTimer: (delayMs, fire) =>
        this.schedule(Math.max(0, delayMs) / host.rate + ROUNDING_MS, { host, life, source: 'timer', fire }),
      setImmediate: (fire) => {
        this.schedule(0, { host, life, source: 'turn', fire });
      },
    };
  }

  async runUntil(untilMs: number): Promise<void> {
    for (let next = this.#queue.peek(); next && next.dueMs <= untilMs; next = this.#queue.peek()) {
      this.#queue.shift();
      if (!this.#isDue(next)) continue;
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      this.#events++;
      this.note(this.#nowMs * 64, (next.host?.id ?? 0) * 8 + SOURCES.indexOf(next.source));
      next.fire();
      await this.#settled.wait();
    }
    this.#nowMs = Math.max(this.#nowMs, untilMs);
  }

  #isDue(event: Queued): boolean {
    const { host, boundTo } = event;
    if (event.cancelled || (host && boundTo !== undefined && boundTo !== host.life)) return false;
    if (!host || host.pausedUntilMs <= event.dueMs) return true;
    // As in Node, a resumed host runs its timers before its network input.
    event.dueMs = host.pausedUntilMs;
    event.rank = RANK_ON_RESUME[event.source];
    event.order = this.#order++;
    this.#queue.push(event);
    return false;
  }
}

function comesBefore(a: Queued, b: Queued): boolean {
  if (a.dueMs !== b.dueMs) return a.dueMs < b.dueMs;
  return a.rank === b.rank ? a.order < b.order : a.rank < b.rank;
}
