// The brokers of a run, as the clients and the operator use them. Their machines are either whole nodes, or a model
// that is many times cheaper.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Discard } from '@robustmq/mqtt-broker';
import type { Deletion, RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import type { Prng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { ClaimOracle } from '../brokers/claim-oracle.js';
import { withLowSpace } from '../brokers/far-storage.js';
import { RESTART_MS, type SimNode } from '../brokers/sim-node.js';
import { DAY_MS, type Run } from './features.js';
import { type Ledger, RECORDED_MS } from './ledger.js';
import { authenticatorsOf, Settings } from './settings.js';

export interface BrokerMachine extends Pick<SimNode, 'stop' | 'end'> {
  readonly host: { readonly id: number };
}

/** One broker, from its start until it closes or its process ends. */
export interface Process {
  readonly name: string;
  readonly node: BrokerMachine;
  /** Its timers end with it. */
  readonly clock: Clock;
  readonly meta: MetaClient;
  storage?: ShardStorage;
  /** Set once it serves clients. */
  broker?: RunningBroker;
  hasEnded: boolean;
}

export interface Backups {
  /** Resolves with whether it has succeeded. */
  create(): Promise<boolean>;
  /** Counts by queue the deleted messages that only a broker's memory holds, and that the next broker would record. */
  heldAfterRetention(): Promise<Map<string, number>>;
  /** Empties the machines, which are switched off, and restores the latest backup. */
  restore(): Promise<void>;
}

export interface DeploymentDeps {
  readonly run: Run;
  readonly ledger: Ledger;
  readonly prng: Prng;
}

export const POLL_MS = 100;
/** The wall-clock time at which a simulation begins. */
const WALL_ORIGIN_MS = Date.UTC(2026, 0, 1);

export abstract class Deployment<Own extends Process = Process> {
  readonly settings: Settings;
  readonly processes = new Set<Own>();
  readonly onServing = new Set<(process: Process, broker: RunningBroker) => void>();
  /** The limits that each broker has reached, also those that have stopped. */
  readonly limitCounts: RunningBroker['limits'][] = [];
  readonly faults: Record<string, number> = {};
  memoryPressure: 'normal' | 'high' | 'critical' = 'normal';
  /** The calendar time beyond the simulation time. */
  calendarOffsetMs = 100 * DAY_MS;
  abstract readonly brokers: readonly BrokerMachine[];
  abstract readonly backups: Backups | undefined;
  /** How many wrong clocks follow each other in a run, at most. */
  abstract readonly wrongClocksMax: number;
  protected readonly deps: DeploymentDeps;
  protected abstract readonly claims: ClaimOracle;
  /** A call that fails during a fault times out and is retried within this time. */
  protected abstract readonly retriedMs: number;
  #impaired = { fromMs: 0, toMs: 0 };
  #killedMs = 0;
  /** The errors of the wall clocks: that of all machines, and those of single ones. */
  readonly #clockErrorsMs = new Map<number | undefined, number>();

  constructor(deps: DeploymentDeps) {
    this.deps = deps;
    this.settings = new Settings(deps.run);
  }

  /** `often` is for a short period that must have faults. */
  abstract startFaults(pace?: 'often'): void;
  abstract stopFaults(): void;
  /** Cuts a machine off for a while, from everything or from some of it. */
  abstract partition(machine: BrokerMachine): void;
  abstract switchOn(): void;
  abstract switchOff(how: 'shutdown' | 'power'): Promise<void>;
  /** Lets time pass at once. For the processes that run, it is uptime. */
  abstract skip(ms: number): void;
  /** Makes the brokers learn late of each other's messages. */
  abstract delayFeeds(ms: number): void;
  /** Resolves when the serving brokers have the current settings. */
  abstract reload(): Promise<void>;
  abstract deletions(): Promise<readonly Deletion[]>;
  /** The files of the servers, each with where it is. */
  abstract files(): Iterable<readonly [string, Buffer]>;

  /** What a right clock reads. */
  get trueTimeMs(): number {
    return Math.floor(WALL_ORIGIN_MS + this.calendarOffsetMs + this.deps.run.world.nowMs);
  }

  get serving(): Own[] {
    return [...this.processes].filter(({ broker }) => broker !== undefined);
  }

  /** Whether a fault may keep a process from its stores or its peers. */
  get isImpaired(): boolean {
    return this.deps.run.world.nowMs < this.#impaired.toMs;
  }

  /** Sets the error of one machine's wall clock, or of all. */
  setClockError(errorMs: number, machine?: number): void {
    for (const { clock } of this.processes) clock.steps?.check();
    this.#clockErrorsMs.set(machine, errorMs);
    this.setClocks();
    for (const { clock } of this.processes) clock.steps?.check();
  }

  /** Whether a broker has been killed since then, or a fault may have had the same effect. */
  mayHaveCrashedSince(sinceMs: number): boolean {
    return Math.max(this.#killedMs, this.#impaired.toMs) >= sinceMs;
  }

  /** The time up to which all discards have their records. */
  get recordedUntilMs(): number {
    return (this.isImpaired ? this.#impaired.fromMs : this.deps.run.world.nowMs) - RECORDED_MS;
  }

  /** Waits without a timeout, so that no abandoned request takes effect later. Undefined if `isOver` comes first. */
  async response<T>(request: Promise<T>, isOver: () => boolean): Promise<T | undefined> {
    const answered = request.then((value) => ({ value }));
    answered.catch(() => {}); // it may fail after the wait is over
    while (!isOver()) {
      const outcome = await Promise.race([answered, this.deps.run.pause(POLL_MS)]);
      if (outcome) return outcome.value;
    }
    return undefined;
  }

  /** Runs a command on one broker, and repeats it until it succeeds. */
  async command(act: (broker: RunningBroker, process: Own) => Promise<unknown>): Promise<void> {
    const { run, prng } = this.deps;
    while (this.serving.length === 0 || !(await this.#attempt(prng.pick(this.serving), act)))
      await run.pause(RESTART_MS);
  }

  /** Runs a command on one serving broker after another, until it has succeeded on all. */
  async commandAll(act: (broker: RunningBroker) => Promise<unknown>): Promise<void> {
    for (const process of this.serving)
      while (!process.hasEnded && !(await this.#attempt(process, act))) await this.deps.run.pause(RESTART_MS);
  }

  /** Called when wallOffsetOf() has changed. */
  protected setClocks(): void {}

  protected wallOffsetOf(machine: number): number {
    return this.calendarOffsetMs + (this.#clockErrorsMs.get(undefined) ?? 0) + (this.#clockErrorsMs.get(machine) ?? 0);
  }

  protected impairUntil(untilMs: number): void {
    const { nowMs } = this.deps.run.world;
    if (untilMs < nowMs) return;
    this.#impaired = {
      fromMs: this.isImpaired ? this.#impaired.fromMs : nowMs,
      toMs: Math.max(this.#impaired.toMs, untilMs + this.retriedMs),
    };
  }

  /** Attaches the checks to a broker that is about to start, and returns the dependencies that replace its own. */
  protected observe(process: Own, storage: ShardStorage) {
    const { run, ledger } = this.deps;
    const { name, clock } = process;
    process.storage = storage;
    // During a fault, a peer may have been replaced without knowing it.
    this.claims.watch(storage, () =>
      (this.isImpaired ? [process] : this.serving).flatMap(({ broker }) => broker ?? []),
    );
    if (run.features.has('compaction')) withLowSpace(storage, () => run.count('reclaimed'));
    const onDiscard = (discard: Discard) => {
      const { isExact, messages, queue, details } = discard;
      run.say(name, `discards ${isExact ? '' : 'up to '}${messages} of ${queue}: ${details}`);
      ledger.onDiscard({ discard, process: name, atMs: run.world.nowMs });
    };
    return {
      hooks: { authenticators: authenticatorsOf(clock, run), onDiscard },
      memoryPressure: () => this.memoryPressure,
    };
  }

  protected onStarted(process: Own, broker: RunningBroker): void {
    process.broker = broker;
    if (this.deps.run.features.has('quotas')) this.limitCounts.push(broker.limits);
    for (const listener of this.onServing) listener(process, broker);
  }

  /** A broker that was fenced or cut off cannot write its last records, and so counts as killed. */
  protected onEnded(process: Own, { isKilled }: { readonly isKilled: boolean }): void {
    const { run, ledger } = this.deps;
    process.hasEnded = true;
    this.processes.delete(process);
    ledger.onStop(run.world.nowMs);
    if (isKilled) this.#killedMs = run.world.nowMs;
    if (isKilled) ledger.onKill({ process: process.name, fromMs: this.recordedUntilMs, toMs: run.world.nowMs });
  }

  async #attempt(process: Own, act: (broker: RunningBroker, process: Own) => Promise<unknown>): Promise<boolean> {
    const { broker, clock, name } = process;
    const request = new Promise((resolve) => clock.setImmediate(() => resolve(broker && act(broker, process)))).then(
      () => true,
      (error: unknown) => {
        if (!(error instanceof CodedError)) this.deps.run.violate(error);
        this.deps.run.say(name, `refuses a command: ${String(error)}`);
        return false;
      },
    );
    return (await this.response(request, () => process.hasEnded)) === true;
  }
}
