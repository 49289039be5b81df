// Runs and times the handlers of one WorkerConsumer. The queue limits QoS 1 jobs to the concurrency, so jobs wait here
// only because of QoS 0, which has no flow control.

import { inspect } from 'node:util';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { onAbort } from '@robustmq/stdx/on-abort';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import { MqttError } from '../../protocol/errors.js';
import { idempotencyKeyOf, withoutIdempotencyKey } from '../../protocol/idempotency-key.js';
import { handlerRejection, type Rejection } from '../../sessions/delivery/delivery-interfaces.js';
import { isPermanent } from './permanent-job-error.js';
import type { WorkContext, WorkHandler, WorkMessage } from './worker-types.js';

/** Beyond these limits the worker is congested, and the queue treats it like a slow client. */
const WAITING = { jobsMax: 1000, bytesMax: 16 * 1024 * 1024 };
/** An acknowledgement brings the next job at once, so a backlog would otherwise block the event loop. */
const TIME_SLICE_MS = 5;
const CAUSES_MAX = 4;

export interface Job {
  readonly message: WorkMessage;
  readonly id: string;
  readonly attempt: number;
  /** 0 for no timeout. */
  readonly timeoutMs: number;
  /** Called once, unless the runner is aborted first. */
  readonly onDone: (rejection: Rejection | undefined) => void;
}

interface Run {
  readonly job: Job;
  readonly controller: AbortController;
  timer: Timer | undefined;
}

interface JobRunnerDeps {
  readonly clock: Clock;
  readonly handler: WorkHandler<Required<WorkContext>>;
  readonly onFailure: (job: Job, error: unknown) => void;
}

export class JobRunner {
  readonly concurrency: number;
  readonly #deps: JobRunnerDeps;
  readonly #waiting: Job[] = [];
  #waitingBytes = 0;
  /** An aborted handler is not among them, so one that hangs cannot keep its slot. */
  readonly #running = new Set<Run>();
  /** The handlers that abort() has interrupted, until they return. */
  readonly #aborted = new Set<Run>();
  #onAbortedReturned: (() => void) | undefined;
  readonly #idleWaiters: (() => void)[] = [];
  /** When the first job of this event-loop iteration started. */
  #sliceStartMs: number | undefined;

  constructor(concurrency: number, deps: JobRunnerDeps) {
    this.concurrency = concurrency;
    this.#deps = deps;
  }

  get isCongested(): boolean {
    return this.#waiting.length >= WAITING.jobsMax || this.#waitingBytes >= WAITING.bytesMax;
  }

  /** Runs no application code before it returns, because the caller is in the middle of a dispatch. */
  add(job: Job): void {
    this.#waiting.push(job);
    this.#waitingBytes += job.message.payload.length;
    this.#startNext();
  }

  /** Resolves when all received jobs are done or aborted. */
  async idle(): Promise<void> {
    if (this.#running.size > 0) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
  }

  /** Aborts the handlers, and returns all unfinished jobs. */
  abort(reason: unknown): Job[] {
    const runs = [...this.#running];
    for (const run of runs) {
      this.#remove(run);
      this.#aborted.add(run);
      run.controller.abort(reason);
    }
    this.#notifyIfIdle();
    return [...runs.map(({ job }) => job), ...this.#waiting.splice(0)];
  }

  /** Resolves when the handlers that abort() has interrupted have returned, at the timeout, or with the signal. */
  async awaitAborted(timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (this.#aborted.size === 0) return;
    const done = new AbortController();
    this.#onAbortedReturned = () => done.abort();
    const forget = onAbort(signal, this.#onAbortedReturned);
    await pause(this.#deps.clock, timeoutMs, done.signal);
    forget();
    this.#aborted.clear();
  }

  #onReturned(run: Run): void {
    if (this.#aborted.delete(run) && this.#aborted.size === 0) this.#onAbortedReturned?.();
  }

  #startNext(): void {
    const job = this.#running.size < this.concurrency ? this.#waiting.shift() : undefined;
    if (job === undefined) return;
    this.#waitingBytes -= job.message.payload.length;
    const run = { job, controller: new AbortController(), timer: undefined };
    this.#running.add(run);
    void this.#run(run);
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

  async #run(run: Run): Promise<void> {
    const { clock, handler } = this.#deps;
    const { job, controller } = run;
    await (this.#isSliceUsed() ? nextTurn(clock) : undefined); // also leaves the dispatch that sent the job
    if (!this.#running.has(run)) return this.#onReturned(run);
    // After a pause of this process, the results that have arrived are read first.
    if (job.timeoutMs > 0)
      run.timer = clock.setTimer(job.timeoutMs, () => clock.setImmediate(() => this.#timeOut(run)));
    try {
      const { id: jobId, message, attempt } = job;
      const key = idempotencyKeyOf(message.properties);
      // New jobs that copy these properties must not inherit the key, or they would count as repeats of each other.
      const given = key === undefined ? message : { ...message, properties: withoutIdempotencyKey(message.properties) };
      await handler(given, { jobId, idempotencyKey: key ?? jobId, attempt, signal: controller.signal });
    } catch (error) {
      this.#fail(run, error);
    }
    this.#finish(run, undefined);
    this.#onReturned(run);
  }

  #timeOut(run: Run): void {
    if (!this.#running.has(run)) return;
    const text = `the handler did not finish within the ack_timeout of ${run.job.timeoutMs} ms`;
    const error = new MqttError('CONNECTION_CLOSED', text); // the code of every abort
    run.controller.abort(error);
    this.#fail(run, error);
  }

  #fail(run: Run, error: unknown): void {
    if (!this.#running.has(run)) return;
    this.#deps.onFailure(run.job, error);
    this.#finish(run, handlerRejection(isPermanent(error) ? 'permanent' : 'retryable', describe(error)));
  }

  /** Only the first outcome of a run counts. */
  #finish(run: Run, rejection: Rejection | undefined): void {
    if (!this.#remove(run)) return;
    this.#startNext();
    run.job.onDone(rejection);
    this.#notifyIfIdle();
  }

  #remove(run: Run): boolean {
    run.timer?.cancel();
    return this.#running.delete(run);
  }

  #notifyIfIdle(): void {
    while (this.#running.size === 0 && this.#idleWaiters.length > 0) this.#idleWaiters.pop()?.();
  }
}

/** Names the class and the message of an error and of its causes. */
function describe(error: unknown, causesMax = CAUSES_MAX): string {
  const { name, message, cause, constructor: type } = Object(error);
  if (typeof message !== 'string') return typeof error === 'string' ? error : inspect(error);
  // Many subclasses do not set `name`.
  const kind: unknown = name === 'Error' ? type?.name || name : name;
  const own = `${typeof kind === 'string' ? `${kind}: ` : ''}${message || errorMessage(error)}`;
  return cause === undefined || causesMax === 0 ? own : `${own}; caused by ${describe(cause, causesMax - 1)}`;
}
