// Runs the handlers of one session of a worker. The send window limits QoS 1 jobs to the concurrency, so jobs wait here
// only because of QoS 0, which has no flow control.

import { inspect } from 'node:util';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nextTurn } from '@robustmq/stdx/pause';
import type { Job, PortOwner, WorkerPort } from './worker-port.js';
import type { WorkHandler } from './worker-types.js';

/** Beyond these limits the worker is congested, and the queue treats it like a slow client. */
const WAITING = { jobsMax: 1000, bytesMax: 16 * 1024 * 1024 };
/** An acknowledgement brings the next job at once, so a backlog would otherwise block the event loop. */
const TIME_SLICE_MS = 5;

interface JobRunnerDeps {
  readonly clock: Clock;
  readonly handler: WorkHandler;
  readonly onFailure: (job: Job, error: unknown) => void;
}

export class JobRunner implements PortOwner {
  readonly concurrency: number;
  readonly #deps: JobRunnerDeps;
  readonly #waiting: Job[] = [];
  #waitingBytes = 0;
  readonly #running = new Map<AbortController, Promise<void>>();
  /** When the first job of this event-loop iteration started. */
  #sliceStartMs: number | undefined;

  constructor(concurrency: number, deps: JobRunnerDeps) {
    this.concurrency = concurrency;
    this.#deps = deps;
  }

  isCongested(): boolean {
    return this.#waiting.length >= WAITING.jobsMax || this.#waitingBytes >= WAITING.bytesMax;
  }

  onJob(job: Job, port: WorkerPort): void {
    this.#waiting.push(job);
    this.#waitingBytes += job.message.payload.length;
    this.#startNext(port);
  }

  /** Resolves when all received jobs are done. */
  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running.values());
  }

  abort(reason: unknown): void {
    for (const controller of this.#running.keys()) controller.abort(reason);
  }

  #startNext(port: WorkerPort): void {
    const job = this.#running.size < this.concurrency ? this.#waiting.shift() : undefined;
    if (job === undefined) return;
    this.#waitingBytes -= job.message.payload.length;
    const controller = new AbortController();
    const done = this.#run(job, port, controller.signal).then((error) => {
      this.#running.delete(controller);
      if (port.closed.aborted) return;
      this.#startNext(port);
      port.settle(job, error);
    });
    this.#running.set(controller, done);
  }

  #isSliceUsed(): boolean {
    const { clock } = this.#deps;
    if (this.#sliceStartMs !== undefined) return clock.now() - this.#sliceStartMs > TIME_SLICE_MS;
    this.#sliceStartMs = clock.now();
    clock.setImmediate(() => {
      this.#sliceStartMs = undefined;
    });
    return false;
  }

  /** Resolves with the error message if the handler fails. */
  async #run(job: Job, port: WorkerPort, signal: AbortSignal): Promise<string | undefined> {
    const { clock, handler, onFailure } = this.#deps;
    await (this.#isSliceUsed() ? nextTurn(clock) : undefined); // also leaves the dispatch that sent the job
    try {
      if (!port.closed.aborted) await handler(job.message, { attempt: job.attempt, signal });
      return undefined;
    } catch (error) {
      if (!port.closed.aborted) onFailure(job, error);
      return describe(error);
    }
  }
}

/** Returns text that is valid in an MQTT property, whatever was thrown. */
function describe(error: unknown): string {
  const text =
    typeof error === 'string' || typeof Object(error).message === 'string' ? errorMessage(error) : inspect(error);
  return text.replace(/[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]+/gu, ' ');
}
