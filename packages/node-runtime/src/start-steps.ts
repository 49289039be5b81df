// A start as a list of named steps, and the stop as the same list backwards.
//
// What a step returned is closed exactly once, in the reverse order of the steps, also when a later step failed or a
// later close failed. A step that overran its deadline is given up; what it still returns later is closed at once. A
// close waits a while for what such a step still does: it may hold files that the next start needs.
//
// Work that grows with the data tells when it has come further: its deadline counts from then on. Else it would be
// given up on the way at every start, and begin anew at the next.

import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { recognize } from './error-report.js';
import { RuntimeError } from './errors.js';

/** Time limit of a close for steps that were given up, in milliseconds. */
const GIVEN_UP_MS_MAX = 10_000;
/** The log says how far a step is at this interval, and first after its deadline if that is shorter. */
const PROGRESS_MS = 10_000;

export interface StartStepsOptions {
  readonly log?: Logger;
  readonly clock?: Clock;
  /** Milliseconds a step may take, or go without progress, unless it says otherwise. */
  readonly deadlineMs: number;
  /** Aborts when a stop is asked for: the running step is given up. */
  readonly signal?: AbortSignal;
  /** How a step that is done is logged. Default `info`. */
  readonly level?: 'info' | 'debug';
}

export interface StepOptions {
  readonly deadlineMs?: number;
  /** Advice for an operator when the step does not end in time. */
  readonly hint?: string;
  /** Gives the step up when it aborts: what the step stands on has ended. */
  readonly signal?: AbortSignal;
}

/**
 * The work of a step: it gives up when the signal aborts, and notes what it is waiting for, so that a deadline
 * can say more than that it passed.
 */
export type StepWork<Result> = (signal: AbortSignal, note: (waitingFor: string) => void) => Result | Promise<Result>;

interface Opened {
  readonly name: string;
  readonly close: () => PromiseLike<void>;
}

export class StartSteps implements AsyncDisposable {
  readonly #options: StartStepsOptions;
  readonly #log: Logger;
  readonly #clock: Clock;
  readonly #opened: Opened[] = [];
  /** The works that are not over, by the names of their steps; also of those that were given up. */
  readonly #works = new Map<Promise<void>, string>();
  readonly #startedAtMs: number;
  #closing: Promise<void> = Promise.resolve();
  #activity: string | undefined;
  #waitingFor: string | undefined;
  /** How far the step in progress is; undefined when it has not said. */
  #progress: { readonly text: string | undefined; readonly atMs: number } | undefined;
  #begun: { readonly label: string; readonly atMs: number; sayAfterMs: number } | undefined;

  constructor(options: StartStepsOptions) {
    this.#options = options;
    this.#log = options.log ?? nullLogger;
    this.#clock = options.clock ?? systemClock;
    this.#startedAtMs = this.#clock.now();
  }

  /** The part that is being started or closed at this moment, for people who ask or wait. */
  get activity(): string | undefined {
    return this.#activity;
  }

  /** How far the step in progress is, and what it waits for; undefined when it has not said. */
  get waitingFor(): string | undefined {
    const said = [this.#progress?.text, this.#waitingFor].filter((text) => text !== undefined);
    return said.length === 0 ? undefined : said.join('; ');
  }

  /** The activity with what it waits for; undefined when nothing is being started or closed. */
  get inWords(): string | undefined {
    const { activity, waitingFor } = this;
    return activity === undefined || waitingFor === undefined ? activity : `${activity}; ${waitingFor}`;
  }

  /** Called by the step in progress with what it waits for: a deadline then says more than that it passed. */
  readonly note = (waitingFor: string | undefined): void => {
    this.#waitingFor = waitingFor;
  };

  /**
   * Called by the step in progress whenever it has come further: its deadline counts from then on. Undefined ends such
   * a report.
   */
  readonly progress = (text: string | undefined): void => {
    const begun = this.#begun;
    if (begun === undefined) return; // it was given up
    const atMs = this.#clock.now();
    this.#progress = { text, atMs };
    const tookMs = Math.round(atMs - begun.atMs);
    if (text === undefined || tookMs < begun.sayAfterMs) return;
    begun.sayAfterMs = tookMs + PROGRESS_MS;
    this.#log.warn({ tookMs }, `${begun.label} goes on: ${text}`); // info is not shown on a terminal at a start
  };

  /** Milliseconds since the first step could begin. */
  get elapsedMs(): number {
    return this.#clock.now() - this.#startedAtMs;
  }

  /**
   * Runs one step and logs how long it took. When the result can be disposed of, dispose() of the steps will do
   * it, in its turn. Throws START_FAILED with the cause, START_DEADLINE, or INTERRUPTED.
   */
  async step<Result>(title: StepTitle, options: StepOptions, work: StepWork<Result>): Promise<Result> {
    const label = `step ${title.number} (${title.name})`;
    const beganMs = this.#clock.now();
    this.#activity = `starting ${title.name}`;
    this.#begun = { label, atMs: beganMs, sayAfterMs: Math.min(PROGRESS_MS, this.#options.deadlineMs) };
    try {
      const result = await this.#withDeadline(title, options, work);
      this.#keep(title.name, result);
      const tookMs = Math.round(this.#clock.now() - beganMs);
      this.#done({ step: title.number, tookMs }, `${label} done in ${tookMs} ms`);
      return result;
    } finally {
      this.#activity = undefined;
      this.#waitingFor = undefined;
      this.#progress = undefined;
      this.#begun = undefined;
    }
  }

  #done(fields: object, text: string): void {
    this.#log[this.#options.level ?? 'info'](fields, text);
  }

  /** Says in the log that a step does not apply, and why. */
  skip(title: StepTitle, why: string): void {
    this.#done({ step: title.number }, `step ${title.number} (${title.name}) skipped: ${why}`);
  }

  /** Returns what closes the parts that later steps have opened: these may be taken again. It throws CLOSE_FAILED. */
  mark(): () => Promise<void> {
    const { length } = this.#opened;
    return () => this.#closeDownTo(length);
  }

  /** Closes what the steps opened, last first. Throws CLOSE_FAILED naming all that failed. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#closeDownTo(0);
  }

  /** Closes steps one after the other, the last one first: later steps rest on earlier ones. */
  #closeDownTo(length: number): Promise<void> {
    const closed = this.#closing.then(() => this.#close(length));
    this.#closing = closed.catch(() => {}); // whoever asked for it is told
    return closed;
  }

  async #close(length: number): Promise<void> {
    const failures: { readonly name: string; readonly error: unknown }[] = [];
    while (this.#opened.length > length) {
      const opened = this.#opened.pop();
      assert(opened !== undefined, 'a list that is longer than another one has an element');
      const beganMs = this.#clock.now();
      this.#activity = `closing ${opened.name}`;
      try {
        await opened.close();
        this.#done({ tookMs: Math.round(this.#clock.now() - beganMs) }, `closed ${opened.name}`);
      } catch (error) {
        failures.push({ name: opened.name, error });
        this.#log.error({ err: error }, `closing ${opened.name} failed`);
      }
    }
    await this.#endOfWorks();
    this.#activity = undefined;
    if (failures.length === 0) return;
    const text = failures.map(({ name, error }) => `${name}: ${errorMessage(error)}`).join('; ');
    throw new RuntimeError('CLOSE_FAILED', `not everything closed cleanly (${text}). The next start recovers`, {
      cause: failures[0]?.error,
    });
  }

  /** Waits for the end of works whose steps are closed: those that do not heed their signal fail soon as well. */
  async #endOfWorks(): Promise<void> {
    if (this.#works.size === 0) return;
    const names = [...this.#works.values()].join(', ');
    this.#activity = `waiting for the end of ${names}`;
    if ((await waitAtMost(this.#clock, GIVEN_UP_MS_MAX, Promise.all(this.#works.keys()))) === 'late')
      this.#log.warn(`${names}: given up, and not over after ${GIVEN_UP_MS_MAX} ms`);
  }

  #withDeadline<Result>(title: StepTitle, options: StepOptions, work: StepWork<Result>): Promise<Result> {
    const { name, notDone = `the ${name} did not start` } = title;
    const deadlineMs = options.deadlineMs ?? this.#options.deadlineMs;
    const abort = new AbortController();
    return new Promise<Result>((resolve, reject) => {
      let isOver = false;
      const giveUp = (error: RuntimeError) => {
        if (isOver) return;
        end();
        abort.abort(error);
        reject(error);
      };
      const hint = options.hint ? `. ${options.hint}` : '';
      const late = () => {
        const progress = this.#progress;
        const leftMs = progress === undefined ? 0 : progress.atMs + deadlineMs - this.#clock.now();
        if (leftMs > 0) {
          timer = this.#clock.setTimer(leftMs, late);
          return;
        }
        const noted = this.waitingFor === undefined ? '' : ` (${this.waitingFor})`;
        const why = progress?.text === undefined ? ` within ${deadlineMs} ms` : `: no progress for ${deadlineMs} ms`;
        giveUp(new RuntimeError('START_DEADLINE', `${notDone}${why}${noted}${hint}`));
      };
      const stopped = () => giveUp(new RuntimeError('INTERRUPTED', `${notDone}: a stop was asked for`));
      const cut = () => giveUp(new RuntimeError('INTERRUPTED', `${notDone}: ${errorMessage(options.signal?.reason)}`));
      let timer = this.#clock.setTimer(deadlineMs, late);
      const { signal } = this.#options;
      const end = () => {
        isOver = true;
        timer.cancel();
        signal?.removeEventListener('abort', stopped);
        options.signal?.removeEventListener('abort', cut);
      };
      signal?.addEventListener('abort', stopped, { once: true });
      options.signal?.addEventListener('abort', cut, { once: true });
      if (signal?.aborted) return stopped();
      if (options.signal?.aborted) return cut();
      const working = runWork(() => work(abort.signal, this.note)).then(
        async (result) => {
          if (isOver) {
            await this.#closeLate(name, result);
            return;
          }
          end();
          resolve(result);
        },
        (error: unknown) => {
          if (isOver) return;
          end();
          reject(startFailed(notDone, error, hint));
        },
      );
      this.#works.set(working, name);
      void working.then(() => this.#works.delete(working));
    });
  }

  #keep(name: string, result: unknown): void {
    const close = closeOf(result);
    if (close) this.#opened.push({ name, close });
  }

  async #closeLate(name: string, result: unknown): Promise<void> {
    try {
      await closeOf(result)?.();
    } catch (error) {
      this.#log.warn({ err: error }, `the ${name} came late and did not close`);
    }
  }
}

export interface StepTitle {
  /** Several parts of one step share it. */
  readonly number: number;
  readonly name: string;
  /** Words for an operator when the step fails, in front of the reason. Default: `the NAME did not start`. */
  readonly notDone?: string;
}

/** A step that throws before its first await fails like any other. */
async function runWork<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  return await work();
}

function startFailed(notDone: string, thrown: unknown, hint: string): RuntimeError {
  const cause = recognize(thrown);
  // The hint is about what does not come up in time; what can never work says itself what to do.
  const advice = cause instanceof CodedError && cause.next === 'never' ? '' : hint;
  return new RuntimeError('START_FAILED', `${notDone}: ${errorMessage(cause)}${advice}`, { cause });
}

function closeOf(result: unknown): (() => PromiseLike<void>) | undefined {
  if (typeof result !== 'object' || result === null || !(Symbol.asyncDispose in result)) return undefined;
  const disposable = result as AsyncDisposable; // has the method, checked above
  return () => disposable[Symbol.asyncDispose]();
}
