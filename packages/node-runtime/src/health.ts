// Health that tells the truth: at each request every check asks the part it is about.
//
// Live means: the process works; restarting it would gain nothing. Ready means: clients may be sent here. A node that
// stands by does its part, and is no place for clients. A check that was named and is not yet bound is not true, so
// that a node is never ready by omission.

import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';

/** Milliseconds a check may take; longer is an answer too. */
const CHECK_MS_MAX = 1000;

export type CheckResult =
  | {
      readonly ok: true;
      readonly detail?: string;
      /** Writes stall or are refused, as `detail` says. The node stays ready, because no other node does better. */
      readonly degraded?: true;
    }
  | {
      readonly ok: false;
      readonly reason: string;
      /**
       * `reads`: these are served, and all else by itself when the reason ends. `unknown`: the machine is too busy to
       * tell. A node may start like that.
       */
      readonly serves?: 'reads' | 'unknown';
    };

export type Check = () => CheckResult | Promise<CheckResult>;

export interface HealthReport {
  readonly status: 'ready' | 'standing by' | 'not ready';
  /** The reason why a node stands by, or is still starting. */
  readonly waitsFor?: string;
  readonly checks: Readonly<Record<string, CheckResult>>;
}

export interface HealthOptions {
  /** The checks that must all be true; each is bound once its part is started. */
  readonly checks: readonly string[];
  readonly clock?: Clock;
  /** The step that is being started, and how far it is, in words; undefined when nothing is being started. */
  readonly starting?: () => string | undefined;
}

type Phase =
  | { readonly kind: 'running' }
  | { readonly kind: 'stopping' }
  | { readonly kind: 'failed'; readonly why: string };

export class Health {
  readonly #clock: Clock;
  readonly #starting: () => string | undefined;
  #checks = new Map<string, Check | undefined>();
  #phase: Phase = { kind: 'running' };
  #standsBy: string | undefined;
  #sparings: readonly { readonly names: readonly string[]; readonly isSpared: () => boolean }[] = [];

  constructor({ checks, clock = systemClock, starting = () => undefined }: HealthOptions) {
    this.#clock = clock;
    this.#starting = starting;
    for (const name of checks) this.#checks.set(name, undefined);
  }

  /** The part behind the check is started and answers for itself from now on. */
  bind(name: string, check: Check): void {
    this.#checks.set(name, check);
  }

  /** Returns what gives back the checks of this moment: parts that were started later have ended. */
  mark(): () => void {
    const checks = new Map(this.#checks);
    const sparings = this.#sparings;
    return () => {
      this.#checks = new Map(checks);
      this.#sparings = sparings;
    };
  }

  /** Notes why this node does not serve clients, although nothing is wrong with it; undefined when it is its turn. */
  standBy(why: string | undefined): void {
    this.#standsBy = why;
  }

  /**
   * Spares checks of parts that may be missing on all nodes. While `isSpared` says that others go without the part as
   * well, failures are only reported: if every node were not ready, clients would have nowhere to go.
   */
  spare(names: readonly string[], isSpared: () => boolean): void {
    this.#sparings = [...this.#sparings, { names, isSpared }];
  }

  /** Whether one of these checks fails, spared or not. Checks that are not bound do not count. */
  async fails(names: readonly string[]): Promise<boolean> {
    const results = await Promise.all(names.map((name) => this.#ask(this.#checks.get(name))));
    return results.some((result) => !result.ok && result !== NOT_STARTED);
  }

  get standsBy(): string | undefined {
    return this.#standsBy;
  }

  /** Makes the node not ready from now on, because the orderly stop has begun. */
  stopping(): void {
    if (this.#phase.kind === 'running') this.#phase = { kind: 'stopping' };
  }

  /** Neither ready nor live from now on: only a restart helps. */
  failed(why: string): void {
    this.#phase = { kind: 'failed', why };
  }

  live(): CheckResult {
    return this.#phase.kind === 'failed' ? { ok: false, reason: this.#phase.why } : { ok: true };
  }

  async report(): Promise<HealthReport> {
    const names = [...this.#checks.keys()];
    const results = await Promise.all(names.map((name) => this.#ask(this.#checks.get(name))));
    const checks: Record<string, CheckResult> = {};
    for (const [at, name] of names.entries()) checks[name] = this.#spared(name, results[at] ?? NOT_STARTED);
    if (this.#phase.kind === 'stopping') checks['process'] = { ok: false, reason: 'it is stopping' };
    if (this.#phase.kind === 'failed') checks['process'] = { ok: false, reason: this.#phase.why };
    const waitsFor = this.#standsBy;
    // A part that is started when it is this node's turn is not missing.
    const started = Object.entries(checks).filter(([, check]) => check !== NOT_STARTED);
    if (waitsFor !== undefined && started.every(([, { ok }]) => ok))
      return { status: 'standing by', waitsFor, checks: Object.fromEntries(started) };
    if (Object.values(checks).every(({ ok }) => ok)) return { status: 'ready', checks };
    const starting = this.#phase.kind === 'running' ? this.#starting() : undefined;
    return { status: 'not ready', ...(starting === undefined ? {} : { waitsFor: starting }), checks };
  }

  #spared(name: string, result: CheckResult): CheckResult {
    if (result.ok || !this.#sparings.some(({ names, isSpared }) => names.includes(name) && isSpared())) return result;
    return { ok: true, degraded: true, detail: result.reason };
  }

  async #ask(check: Check | undefined): Promise<CheckResult> {
    if (!check) return NOT_STARTED;
    let timer: { cancel(): void } | undefined;
    const late = new Promise<CheckResult>((resolve) => {
      timer = this.#clock.setTimer(CHECK_MS_MAX, () =>
        resolve({ ok: false, reason: `no answer within ${CHECK_MS_MAX} ms`, serves: 'unknown' }),
      );
    });
    try {
      return await Promise.race([check(), late]);
    } catch (error) {
      return { ok: false, reason: errorMessage(error) };
    } finally {
      timer?.cancel();
    }
  }
}

const NOT_STARTED: CheckResult = { ok: false, reason: 'not started yet' };
