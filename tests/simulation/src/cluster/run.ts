// One run: its runtime, its story and its verdict.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { SeedOptions } from '../run-row.js';
import type { SeedReport } from '../simulator.mjs';
import { Runtime } from './runtime/runtime.js';

export interface ClusterReport extends SeedReport {
  readonly trace: number;
  readonly simulatedMs: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly calls: Readonly<Record<string, number>>;
  /** The faults, commands and exits that led to the violation. */
  readonly story: readonly string[];
}

const POLL_MS = 250;

export class Run {
  readonly runtime: Runtime;
  /** Only its forks are used, so that no part changes the choices of another. */
  readonly prng: Prng;
  readonly faults: Record<string, number> = {};
  readonly #options: SeedOptions;
  readonly #calls: Record<string, number> = {};
  readonly #story: string[] = [];
  #violation: string | undefined;

  constructor(options: SeedOptions) {
    this.#options = options;
    this.prng = createPrng(options.seed);
    this.runtime = new Runtime({ prng: this.prng.fork(`runtime ${options.timing}`), onError: this.violate });
  }

  get nowMs(): number {
    return this.runtime.world.nowMs;
  }

  get plantedFault(): string | undefined {
    return this.#options.plant;
  }

  readonly pause = (ms: number): Promise<void> => this.runtime.world.passed(ms, { source: 'script' });

  /** Logs an event, if --story is given. */
  readonly say = (who: string, text: string): void => this.#options.story?.(this.#line(who, text));

  /** Adds an event to the short story. */
  readonly tell = (who: string, text: string): void => {
    this.say(who, `*** ${text}`);
    if (this.#violation === undefined) this.#story.push(this.#line(who, text));
  };

  readonly count = (name: string, amount = 1): void => {
    this.#calls[name] = (this.#calls[name] ?? 0) + amount;
  };

  /** Ends the run. */
  readonly violate = (what: unknown): void => {
    this.say('VERDICT', (what instanceof Error && what.stack) || errorMessage(what));
    this.#violation ??= errorMessage(what);
  };

  /** Resolves with whether `holds` became true in time. */
  async until(holds: () => boolean | Promise<boolean>, withinMs: number, pollMs = POLL_MS): Promise<boolean> {
    for (const endMs = this.nowMs + withinMs; !(await holds()); await this.pause(pollMs))
      if (this.nowMs >= endMs) return false;
    return true;
  }

  async expect(what: string, holds: () => boolean | Promise<boolean>, withinMs = 0): Promise<void> {
    if (!(await this.until(holds, withinMs))) throw new Error(`expected within ${withinMs / 1000} s: ${what}`);
  }

  /** Resolves with undefined if the promise takes longer. */
  within<T>(ms: number, promise: Promise<T>): Promise<T | undefined> {
    return Promise.race([promise, this.pause(ms).then(() => undefined)]);
  }

  /** Resolves with the report whatever happened. */
  async play(script: () => Promise<void>): Promise<ClusterReport> {
    let isOver = false;
    script().then(() => (isOver = true), this.violate);
    await this.runtime.run(() => isOver || this.#violation !== undefined);
    this.count('events', this.runtime.world.events);
    const { trace, nowMs: simulatedMs } = this.runtime.world;
    const [{ seed }, violation] = [this.#options, this.#violation];
    return { seed, trace, violation, simulatedMs, faults: this.faults, calls: this.#calls, story: this.#story };
  }

  #line(who: string, text: string): string {
    return `${(this.nowMs / 1000).toFixed(3).padStart(8)} ${who.padEnd(8)} ${text}`;
  }
}
