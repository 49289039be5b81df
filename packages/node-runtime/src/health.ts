// Liveness and readiness. Every request runs all checks, so results are never stale.
//
// Live means that the process works and a restart would not help. Ready means that clients may be routed to this node.
// A standby node is healthy but not ready.
//
// Checks are declared first, and bound to a function later. An unbound check fails, so that a forgotten check cannot
// make a node look ready.

import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';

/** A check that takes longer than this fails. */
const CHECK_MS_MAX = 1000;

export type CheckResult =
  | {
      readonly ok: true;
      readonly detail?: string;
      /** Writes stall or are rejected; see `detail`. The node stays ready, because other nodes are affected too. */
      readonly degraded?: true;
    }
  | {
      readonly ok: false;
      readonly reason: string;
      /**
       * `reads` means that the node serves reads and will recover automatically. `unknown` means that the check timed
       * out on a busy machine. Startup may complete in either state.
       */
      readonly serves?: 'reads' | 'unknown';
    };

export type Check = () => CheckResult | Promise<CheckResult>;

export interface HealthReport {
  readonly status: 'ready' | 'standing by' | 'not ready';
  /** The reason why the node is on standby or still starting. */
  readonly waitsFor?: string;
  readonly checks: Readonly<Record<string, CheckResult>>;
}

export interface HealthOptions {
  /** The names of the checks that must pass. Each is bound when its component has started. */
  readonly checks: readonly string[];
  readonly clock?: Clock;
  /** Describes the current startup step and its progress; undefined outside startup. */
  readonly starting?: () => string | undefined;
}

type Phase =
  | { readonly kind: 'running' }
  | { readonly kind: 'stopping' }
  | { readonly kind: 'failed'; readonly why: string };

/** Checks that count as degraded instead of failed while `isSpared` returns true; see spare(). */
interface Exemption {
  readonly names: readonly string[];
  readonly isSpared: () => boolean;
}

export class Health {
  readonly #clock: Clock;
  readonly #starting: () => string | undefined;
  /** Undefined for a check that is declared, but not bound yet. */
  #checks = new Map<string, Check | undefined>();
  #phase: Phase = { kind: 'running' };
  #standbyReason: string | undefined;
  #exemptions: readonly Exemption[] = [];
  /** What was registered through each part() that has not ended. */
  readonly #components = new Set<{ readonly checks: Map<string, Check>; readonly exemptions: Exemption[] }>();

  constructor({ checks, clock = systemClock, starting = () => undefined }: HealthOptions) {
    this.#clock = clock;
    this.#starting = starting;
    for (const name of checks) this.#checks.set(name, undefined);
  }

  /** Binds a check. Called when the checked component has started. */
  bind(name: string, check: Check): void {
    this.#checks.set(name, check);
  }

  /**
   * Returns a scope in which a component that may stop before the process registers its checks and exemptions. They
   * override checks of the same name until end() removes them.
   */
  part(): Pick<Health, 'bind' | 'spare'> & { end(): void } {
    const exemptions: Exemption[] = [];
    const part = { checks: new Map<string, Check>(), exemptions };
    this.#components.add(part);
    return {
      bind: (name, check) => void part.checks.set(name, check),
      spare: (names, isSpared) => void part.exemptions.push({ names, isSpared }),
      end: () => void this.#components.delete(part),
    };
  }

  /**
   * Saves the current checks and exemptions, and returns a function that restores them. Call that function once the
   * components that were started after mark() have stopped.
   */
  mark(): () => void {
    const checks = new Map(this.#checks);
    const exemptions = this.#exemptions;
    return () => {
      this.#checks = new Map(checks);
      this.#exemptions = exemptions;
    };
  }

  /** Records why this healthy node is on standby. Pass undefined when it becomes active. */
  standBy(why: string | undefined): void {
    this.#standbyReason = why;
  }

  /**
   * Exempts the checks of a dependency that all nodes share. `isSpared` returns true while the other nodes lack the
   * dependency too. A failed check then reports the node as degraded, and it stays ready. Otherwise no node would be
   * ready, and clients could not connect at all.
   */
  spare(names: readonly string[], isSpared: () => boolean): void {
    this.#exemptions = [...this.#exemptions, { names, isSpared }];
  }

  /** Whether any of these checks fails, even if it is exempt. Unbound checks are ignored. */
  async fails(names: readonly string[]): Promise<boolean> {
    const all = this.#allChecks();
    const results = await Promise.all(names.map((name) => this.#runCheck(all.get(name))));
    return results.some((result) => !result.ok && result !== NOT_STARTED);
  }

  /** Why this node is on standby; undefined if it is not. */
  get standsBy(): string | undefined {
    return this.#standbyReason;
  }

  /** Marks the node as not ready, because graceful shutdown has started. */
  stopping(): void {
    if (this.#phase.kind === 'running') this.#phase = { kind: 'stopping' };
  }

  /** Marks the node as neither ready nor live. Only a restart recovers from this. */
  failed(why: string): void {
    this.#phase = { kind: 'failed', why };
  }

  live(): CheckResult {
    return this.#phase.kind === 'failed' ? { ok: false, reason: this.#phase.why } : { ok: true };
  }

  async report(): Promise<HealthReport> {
    const all = this.#allChecks();
    const names = [...all.keys()];
    const results = await Promise.all(names.map((name) => this.#runCheck(all.get(name))));
    const checks: Record<string, CheckResult> = {};
    for (const [at, name] of names.entries()) checks[name] = this.#applyExemptions(name, results[at] ?? NOT_STARTED);
    if (this.#phase.kind === 'stopping') checks['process'] = { ok: false, reason: 'it is stopping' };
    if (this.#phase.kind === 'failed') checks['process'] = { ok: false, reason: this.#phase.why };
    const waitsFor = this.#standbyReason;
    // On a standby node, components that start only on activation are not reported as missing.
    const started = Object.entries(checks).filter(([, check]) => check !== NOT_STARTED);
    if (waitsFor !== undefined && started.every(([, { ok }]) => ok))
      return { status: 'standing by', waitsFor, checks: Object.fromEntries(started) };
    if (Object.values(checks).every(({ ok }) => ok)) return { status: 'ready', checks };
    const starting = this.#phase.kind === 'running' ? this.#starting() : undefined;
    return { status: 'not ready', ...(starting === undefined ? {} : { waitsFor: starting }), checks };
  }

  #allChecks(): ReadonlyMap<string, Check | undefined> {
    return new Map([...this.#checks, ...[...this.#components].flatMap(({ checks }) => [...checks])]);
  }

  #applyExemptions(name: string, result: CheckResult): CheckResult {
    const all = [...this.#exemptions, ...[...this.#components].flatMap(({ exemptions }) => exemptions)];
    if (result.ok || !all.some(({ names, isSpared }) => names.includes(name) && isSpared())) return result;
    return { ok: true, degraded: true, detail: result.reason };
  }

  async #runCheck(check: Check | undefined): Promise<CheckResult> {
    if (!check) return NOT_STARTED;
    let timer: { cancel(): void } | undefined;
    const timeout = new Promise<CheckResult>((resolve) => {
      timer = this.#clock.setTimer(CHECK_MS_MAX, () =>
        resolve({ ok: false, reason: `no response within ${CHECK_MS_MAX} ms`, serves: 'unknown' }),
      );
    });
    try {
      return await Promise.race([check(), timeout]);
    } catch (error) {
      return { ok: false, reason: errorMessage(error) };
    } finally {
      timer?.cancel();
    }
  }
}

/** A health report has no code for this result, so its readers compare the reason. */
export const NOT_STARTED = { ok: false, reason: 'not started yet' } as const satisfies CheckResult;
