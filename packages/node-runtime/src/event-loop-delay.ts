// Measures the event-loop delay without waking an idle process.
//
// monitorEventLoopDelay() records the intervals of a 10 ms timer, which more than doubles the wake-ups of an idle node.
// This monitor computes the same intervals from the times at which the loop was busy.

import { createHistogram, performance, type RecordableHistogram } from 'node:perf_hooks';
import timers from 'node:timers';
import { ALIGNED_MS, lastAlignedMs, systemClock } from '@robustmq/stdx/clock';

/** The default resolution of prom-client. Measured delays include it, so changing it would shift all values. */
const RESOLUTION_MS = 10;
/** After this many iterations in one interval, a real timer is cheaper than observing each. */
const ITERATIONS_MAX = 16;

export class EventLoopDelayMonitor {
  /** The intervals, in nanoseconds. */
  readonly histogram: RecordableHistogram = createHistogram();
  #state: 'new' | 'running' | 'stopped' = 'new';
  /** When the current interval began. */
  #intervalStartMs = 0;
  /** The loop's total busy time at the last observation. */
  #busyMs = 0;
  /** The event-loop iterations observed in the current interval. */
  #iterations = 0;
  /** When a real timer is due. Its lateness reveals a process that was paused while it waited for I/O. */
  #wakeUpMs = 0;

  /** Does nothing after the first call, or after stop(). */
  start(): void {
    if (this.#state !== 'new') return;
    this.#state = 'running';
    this.#intervalStartMs = systemClock.now();
    this.#busyMs = this.#intervalStartMs - performance.nodeTiming.idleTime;
    this.#scheduleWakeUp();
    this.#onIteration();
  }

  stop(): void {
    this.#state = 'stopped';
  }

  /** Records the intervals that have ended since the last call. */
  update(): void {
    if (this.#state !== 'running') return;
    const nowMs = systemClock.now();
    const busyMs = nowMs - performance.nodeTiming.idleTime;
    // Assume that all new busy time came last. Until it began, a real timer would have fired punctually.
    const blockedSinceMs = Math.min(nowMs - (busyMs - this.#busyMs), this.#wakeUpMs);
    this.#busyMs = busyMs;
    while (this.#intervalStartMs + RESOLUTION_MS <= blockedSinceMs) this.#record(RESOLUTION_MS);
    if (this.#intervalStartMs + RESOLUTION_MS <= nowMs) this.#record(nowMs - this.#intervalStartMs);
  }

  #record(intervalMs: number): void {
    this.histogram.record(Math.round(intervalMs * 1e6));
    this.#intervalStartMs += intervalMs;
    this.#iterations = 0;
  }

  readonly #onIteration = (): void => {
    if (this.#state !== 'running') return;
    this.update();
    // An unreferenced immediate runs in the next iteration, but does not cause one.
    if (++this.#iterations < ITERATIONS_MAX) timers.setImmediate(this.#onIteration).unref();
    else setTimerAt(this.#intervalStartMs + RESOLUTION_MS, this.#onIteration);
  };

  #scheduleWakeUp(): void {
    if (this.#state !== 'running') return;
    this.#wakeUpMs = lastAlignedMs(systemClock) + ALIGNED_MS;
    setTimerAt(this.#wakeUpMs, () => {
      this.update();
      this.#scheduleWakeUp();
    });
  }
}

function setTimerAt(dueMs: number, fire: () => void): void {
  timers.setTimeout(fire, Math.max(1, Math.ceil(dueMs - systemClock.now()))).unref();
}
