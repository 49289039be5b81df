import type { Clock } from '@robustmq/stdx/clock';
import type { Connection } from './connection.js';

/**
 * Disconnects remote workers without interrupting their jobs: each gets no new job, and is disconnected when it is
 * idle.
 */
export class WorkerDrain {
  readonly #clock: Clock;
  readonly #disconnect: (worker: Connection) => void;
  /** The draining workers, each with the earliest time at which it may be disconnected. */
  readonly #workers = new Map<Connection, number>();

  constructor(clock: Clock, disconnect: (worker: Connection) => void) {
    this.#clock = clock;
    this.#disconnect = disconnect;
  }

  add(worker: Connection, notBeforeMs = 0): void {
    this.#workers.set(worker, notBeforeMs);
    worker.pauseJobs(1); // adds a reason to pause, which cancel() removes
  }

  has(connection: Connection): boolean {
    return this.#workers.has(connection);
  }

  /** Disconnects the idle workers. From `deadlineMs` on, it also disconnects the busy ones. */
  step(deadlineMs: number): void {
    const nowMs = this.#clock.now();
    for (const [worker, notBeforeMs] of this.#workers) {
      if (nowMs < notBeforeMs || (worker.owesAcks && nowMs < deadlineMs)) continue;
      this.#workers.delete(worker);
      this.#disconnect(worker);
    }
  }

  get isDone(): boolean {
    return this.#workers.size === 0;
  }

  /** The remaining workers stay, and get jobs again. */
  cancel(): void {
    for (const worker of this.#workers.keys()) worker.pauseJobs(-1);
    this.#workers.clear();
  }
}
