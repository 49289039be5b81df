// Runs startup as a sequence of named steps, and shutdown as the same sequence in reverse.
//
// The result of each step is closed exactly once, in reverse order, even if a later step or another close fails. A step
// that misses its deadline is abandoned. If it returns a result later, that result is closed immediately. Closing waits
// a limited time for abandoned steps, because they may hold files that the next startup needs.
//
// Some steps take longer the more data there is. They report progress, and each report resets the deadline. Otherwise
// such a step could time out at every startup and never finish.

import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock, type Timer } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { RuntimeError } from './errors.js';
import { translateKnownError } from './fatal-error-report.js';

/** How long closing waits for abandoned steps. */
const ABANDONED_WAIT_MS_MAX = 10_000;
/** The interval between progress log lines. The first line appears earlier if the step deadline is shorter. */
const PROGRESS_MS = 10_000;
/** A shorter wait is a normal part of a start, and is not logged. */
const SHORT_WAIT_MS = 2_000;

export interface StartupShutdownSequenceOptions {
  readonly log?: Logger;
  readonly clock?: Clock;
  /** The default time that a step may run without reporting progress, in milliseconds. */
  readonly deadlineMs: number;
  /** Aborts on a shutdown request, which abandons the running step. */
  readonly signal?: AbortSignal;
  /** The log level for completed steps. Default: `info`. */
  readonly level?: 'info' | 'debug';
}

export interface StepOptions {
  readonly deadlineMs?: number;
  /** Overrides the sequence's `hasDeadline`, for a step whose caller repeats it. */
  readonly hasDeadline?: boolean;
  /** Advice for the operator if the step times out. */
  readonly hint?: string;
  /** Abandons the step when it aborts, for example because a dependency has stopped. */
  readonly signal?: AbortSignal;
}

/**
 * The body of a step. It should stop when the signal aborts. It should also report what it is waiting for, so that a
 * timeout error can include that.
 */
export type StepWork<Result> = (signal: AbortSignal, note: (waitingFor: string) => void) => Result | Promise<Result>;

interface OpenStep {
  readonly name: string;
  readonly close: () => PromiseLike<void>;
}

export class StartupShutdownSequence implements AsyncDisposable {
  /** While this is false, a step that misses its deadline is logged with its hint, and keeps running. */
  hasDeadline = true;
  readonly #options: StartupShutdownSequenceOptions;
  readonly #log: Logger;
  readonly #clock: Clock;
  /** The completed steps that have something to close, in the order of their start. */
  readonly #opened: OpenStep[] = [];
  /** The names of unfinished steps, including abandoned ones, by their promise. */
  readonly #unfinished = new Map<Promise<void>, string>();
  readonly #startedAtMs: number;
  readonly #closeQueue = new SerialQueue();
  #activity: string | undefined;
  #waitingFor: string | undefined;
  /** The last progress report of the running step. */
  #progress: { readonly text: string | undefined; readonly atMs: number } | undefined;
  /** The running step, its start time, and how long after that time its progress is next logged. */
  #current: { readonly title: StepTitle; readonly atMs: number; logAfterMs: number } | undefined;
  /** Repeats the log line about a slow step. */
  #reminder: Timer | undefined;
  /** Logs the wait that reportWait() has recorded, if it lasts. */
  #waitTimer: Timer | undefined;

  constructor(options: StartupShutdownSequenceOptions) {
    this.#options = options;
    this.#log = options.log ?? nullLogger;
    this.#clock = options.clock ?? systemClock;
    this.#startedAtMs = this.#clock.now();
  }

  /** Describes the component that is currently starting or closing. */
  get activity(): string | undefined {
    return this.#activity;
  }

  /** What the running step has reported. A slow step that has reported nothing is described by its title. */
  get waitingFor(): string | undefined {
    const current = this.#current;
    const isSlow = current !== undefined && this.#clock.now() - current.atMs >= SHORT_WAIT_MS;
    return this.#reportedText ?? (isSlow ? current.title.waitsFor : undefined);
  }

  get #reportedText(): string | undefined {
    const reports = [this.#progress?.text, this.#waitingFor].filter((text) => text !== undefined);
    return reports.length === 0 ? undefined : reports.join('; ');
  }

  /** The activity and what it is waiting for; undefined if nothing is starting or closing. */
  get inWords(): string | undefined {
    const { activity, waitingFor } = this;
    return activity === undefined || waitingFor === undefined ? activity : `${activity}; ${waitingFor}`;
  }

  /** Records what the running step is waiting for, so that a timeout error can include it. */
  readonly note = (waitingFor: string | undefined): void => {
    this.#waitingFor = waitingFor;
  };

  /** Like note(), and logs the wait if it lasts. Pass undefined when it ends. Ignored outside a step. */
  readonly reportWait = (waitingFor: string | undefined): void => {
    if (this.#current === undefined || waitingFor === this.#waitingFor) return;
    this.#waitingFor = waitingFor;
    this.#waitTimer?.cancel();
    if (waitingFor !== undefined)
      this.#waitTimer = this.#clock.setTimer(SHORT_WAIT_MS, () => this.#logStillRunning(waitingFor));
  };

  /** Records progress of the running step and resets its deadline. Pass undefined to clear the progress text. */
  readonly progress = (text: string | undefined): void => {
    const current = this.#current;
    if (current === undefined) return; // the step was abandoned
    const atMs = this.#clock.now();
    this.#progress = { text, atMs };
    if (text !== undefined && atMs - current.atMs >= current.logAfterMs) this.#logStillRunning(text);
  };

  #logStillRunning(text: string | undefined): void {
    const current = this.#current;
    if (current === undefined) return;
    const tookMs = Math.round(this.#clock.now() - current.atMs);
    current.logAfterMs = tookMs + PROGRESS_MS;
    this.#log.warn({ tookMs }, `${labelOf(current.title)} is still running: ${text}`); // a terminal hides info lines during startup
    this.#remindLater();
  }

  #remindLater(): void {
    this.#reminder?.cancel();
    if (this.#current?.title.waitsFor === undefined) return;
    this.#reminder = this.#clock.setTimer(PROGRESS_MS, () => this.#logStillRunning(this.waitingFor));
  }

  /** Milliseconds since this object was created. */
  get elapsedMs(): number {
    return this.#clock.now() - this.#startedAtMs;
  }

  /**
   * Runs one step and logs its duration. A disposable result is closed when the steps are disposed. Throws START_FAILED
   * with the cause, START_DEADLINE, or INTERRUPTED.
   */
  async step<Result>(title: StepTitle, options: StepOptions, work: StepWork<Result>): Promise<Result> {
    const label = labelOf(title);
    const startMs = this.#clock.now();
    this.#activity = `starting ${title.name}`;
    this.#current = { title, atMs: startMs, logAfterMs: Math.min(PROGRESS_MS, this.#options.deadlineMs) };
    this.#remindLater();
    try {
      const result = await this.#withDeadline(title, options, work);
      this.#trackForClose(title.name, result);
      const tookMs = Math.round(this.#clock.now() - startMs);
      this.#logStep({ step: title.number, stepName: title.name, tookMs }, `${label} done in ${tookMs} ms`);
      return result;
    } finally {
      this.#reminder?.cancel();
      this.#waitTimer?.cancel();
      this.#activity = undefined;
      this.#waitingFor = undefined;
      this.#progress = undefined;
      this.#current = undefined;
    }
  }

  #logStep(fields: object, text: string): void {
    this.#log[this.#options.level ?? 'info'](fields, text);
  }

  /** Logs that a step is skipped, and why. */
  skip(title: StepTitle, why: string): void {
    this.#logStep({ step: title.number, stepName: title.name }, `${labelOf(title)} skipped: ${why}`);
  }

  /**
   * Returns a function that closes all steps run after this call, so that they can be rerun. It throws CLOSE_FAILED.
   */
  mark(): () => Promise<void> {
    const { length } = this.#opened;
    return () => this.#closeDownTo(length);
  }

  /** Closes all steps in reverse order. Throws CLOSE_FAILED, listing every failure. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#closeDownTo(0);
  }

  /** Closes steps until `length` are left: one at a time and in reverse, because later steps depend on earlier ones. */
  #closeDownTo(length: number): Promise<void> {
    return this.#closeQueue.run(() => this.#close(length));
  }

  async #close(length: number): Promise<void> {
    const failures: { readonly name: string; readonly error: unknown }[] = [];
    while (this.#opened.length > length) {
      const opened = this.#opened.pop();
      assert(opened !== undefined, 'the list of open steps is not empty');
      const startMs = this.#clock.now();
      this.#activity = `closing ${opened.name}`;
      try {
        await opened.close();
        this.#logStep({ tookMs: Math.round(this.#clock.now() - startMs) }, `closed ${opened.name}`);
      } catch (error) {
        failures.push({ name: opened.name, error });
        this.#log.error({ err: error }, `closing ${opened.name} failed`);
      }
    }
    await this.#awaitAbandoned();
    this.#activity = undefined;
    if (failures.length === 0) return;
    const text = failures.map(({ name, error }) => `${name}: ${errorMessage(error)}`).join('; ');
    throw new RuntimeError('CLOSE_FAILED', `some components failed to close (${text}). The next startup will recover`, {
      cause: failures[0]?.error,
    });
  }

  /** Resolves when the steps that have not returned so far, such as abandoned ones, have done so. */
  async whenFinished(): Promise<void> {
    await Promise.all(this.#unfinished.keys());
  }

  /** Waits for abandoned steps. A step that ignores its signal also fails soon, because its dependencies are closed. */
  async #awaitAbandoned(): Promise<void> {
    if (this.#unfinished.size === 0) return;
    const names = [...this.#unfinished.values()].join(', ');
    this.#activity = `waiting for ${names} to finish`;
    if ((await waitAtMost(this.#clock, ABANDONED_WAIT_MS_MAX, this.whenFinished())) === 'late')
      this.#log.warn(`${names}: abandoned, and still running after ${ABANDONED_WAIT_MS_MAX} ms`);
  }

  #withDeadline<Result>(title: StepTitle, options: StepOptions, work: StepWork<Result>): Promise<Result> {
    const { name, notDone = `the ${name} did not start` } = title;
    const deadlineMs = options.deadlineMs ?? this.#options.deadlineMs;
    const abort = new AbortController();
    return new Promise<Result>((resolve, reject) => {
      let isSettled = false;
      const abandon = (error: RuntimeError) => {
        if (isSettled) return;
        end();
        abort.abort(error);
        reject(error);
      };
      const hint = options.hint ? `. ${options.hint}` : '';
      const onDeadline = () => {
        const progress = this.#progress;
        const leftMs = progress === undefined ? 0 : progress.atMs + deadlineMs - this.#clock.now();
        if (leftMs > 0) {
          timer = this.#clock.setTimer(leftMs, onDeadline);
          return;
        }
        const noted = this.#reportedText === undefined ? '' : ` (${this.#reportedText})`;
        const why = progress?.text === undefined ? ` within ${deadlineMs} ms` : `: no progress for ${deadlineMs} ms`;
        const text = `${notDone}${why}${noted}${hint}`;
        if (options.hasDeadline ?? this.hasDeadline) return abandon(new RuntimeError('START_DEADLINE', text));
        this.#log.warn(`this node keeps waiting: ${text}`);
        timer = this.#clock.setTimer(deadlineMs, onDeadline);
      };
      const onShutdown = () => abandon(new RuntimeError('INTERRUPTED', `${notDone}: shutdown was requested`));
      const onStepAborted = () =>
        abandon(new RuntimeError('INTERRUPTED', `${notDone}: ${errorMessage(options.signal?.reason)}`));
      let timer = this.#clock.setTimer(deadlineMs, onDeadline);
      const { signal } = this.#options;
      const end = () => {
        isSettled = true;
        timer.cancel();
        signal?.removeEventListener('abort', onShutdown);
        options.signal?.removeEventListener('abort', onStepAborted);
      };
      signal?.addEventListener('abort', onShutdown, { once: true });
      options.signal?.addEventListener('abort', onStepAborted, { once: true });
      if (signal?.aborted) return onShutdown();
      if (options.signal?.aborted) return onStepAborted();
      const working = runWork(() => work(abort.signal, this.note)).then(
        async (result) => {
          if (isSettled) {
            await this.#closeLate(name, result);
            return;
          }
          end();
          resolve(result);
        },
        (error: unknown) => {
          if (isSettled) return;
          end();
          reject(startFailed(notDone, error, hint));
        },
      );
      this.#unfinished.set(working, name);
      void working.then(() => this.#unfinished.delete(working));
    });
  }

  #trackForClose(name: string, result: unknown): void {
    const close = closeOf(result);
    if (close) this.#opened.push({ name, close });
  }

  async #closeLate(name: string, result: unknown): Promise<void> {
    try {
      await closeOf(result)?.();
    } catch (error) {
      this.#log.warn({ err: error }, `the ${name} finished starting after its deadline and failed to close`);
    }
  }
}

export interface StepTitle {
  /** The `step` field of JSON log lines. Related steps may share a number. */
  readonly number?: number;
  /** Names the step in messages, and in the `stepName` field. */
  readonly name: string;
  /** The prefix of the error message if the step fails. Default: `the NAME did not start`. */
  readonly notDone?: string;
  /** What the step depends on, such as `waiting for a leader`. With it, a slow step is logged every ten seconds. */
  readonly waitsFor?: string;
}

const labelOf = ({ name }: StepTitle): string => `startup step (${name})`;

/** Converts a synchronous throw to a rejection. */
async function runWork<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  return await work();
}

function startFailed(notDone: string, thrown: unknown, hint: string): RuntimeError {
  const cause = translateKnownError(thrown);
  // Omit the step's hint for a permanent error. The hint is meant for timeouts, and such an error includes its own
  // advice.
  const advice = cause instanceof CodedError && cause.next === 'never' ? '' : hint;
  return new RuntimeError('START_FAILED', `${notDone}: ${errorMessage(cause)}${advice}`, { cause });
}

function closeOf(result: unknown): (() => PromiseLike<void>) | undefined {
  if (typeof result !== 'object' || result === null || !(Symbol.asyncDispose in result)) return undefined;
  const disposable = result as AsyncDisposable; // has the method, checked above
  return () => disposable[Symbol.asyncDispose]();
}
