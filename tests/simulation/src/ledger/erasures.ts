// An operator who erases messages while everything else goes on, with faults at each step. A failed run is repeated.

import type { AskBrokers, ErasureSelection, ErasureStep, RunningBroker } from '@robustmq/mqtt-broker/internal';
import { CodedError } from '@robustmq/stdx/coded-error';
import { RESTART_MS } from '../brokers/sim-node.js';
import type { Process } from './deployment.js';
import { ErasureOracle, MARGIN_MS, type Selected } from './erasure-oracle.js';
import type { QueueDeps } from './queue-clients.js';

/** What an attempt asks for, and what that means in simulation time. */
interface Attempt {
  /** The first plan fixes its end for all attempts. */
  selection: ErasureSelection;
  /** The most that it may erase. */
  readonly widest: Selected;
  readonly dryRun: boolean;
}

interface Moment {
  readonly atMs: number;
  readonly wallMs: number;
}

/** After so many failures, the faults stop, so that the run can succeed. */
const FAULTY_ATTEMPTS_MAX = 3;
/** The probability of a fault at each step, if the erasure has any. */
const FAULT_CHANCE = 0.06;
const RETRY_MS = 2_000;

class ProcessEnded extends Error {}

const isExpected = (error: unknown): boolean => error instanceof CodedError || error instanceof ProcessEnded;

export class Erasures {
  readonly oracle: ErasureOracle;
  readonly #deps: QueueDeps;
  #faultChance = 0;

  constructor(deps: QueueDeps) {
    this.#deps = deps;
    this.oracle = new ErasureOracle(deps);
  }

  async run(): Promise<void> {
    const { prng, pause, world, deployment } = this.#deps;
    const moment = async (): Promise<Moment> => {
      await pause(prng.between(300, 2_500));
      return { atMs: world.nowMs, wallMs: deployment.trueTimeMs };
    };
    for (let left = prng.between(1, 3); left > 0; left--) {
      const [after, before] = [await moment(), await moment()];
      await moment();
      await this.#erase(prng.chance(0.2) ? after : undefined, prng.chance(0.2) ? before : undefined);
    }
  }

  async #erase(after: Moment | undefined, before: Moment | undefined): Promise<void> {
    const { prng, ledger, world, deployment, pause, say, count } = this.#deps;
    const { root, name } = prng.pick(ledger.accounts.slice(-6));
    const topicFilter = prng.pick([`${root}/${name}/#`, `+/${name}/a`, `${root}/#`, '+/+/a', '+/+/b', '+/+/b', '#']);
    let selection: ErasureSelection = { topicFilter, afterMs: after?.wallMs, beforeMs: before?.wallMs };
    const fromMs = after?.atMs ?? Number.NEGATIVE_INFINITY;
    let toMs = before?.atMs ?? Number.POSITIVE_INFINITY;
    const faultChance = prng.pick([0, FAULT_CHANCE, FAULT_CHANCE]);
    await this.oracle.checkShards('before an erasure');
    this.#faultChance = faultChance;
    if (prng.chance(0.3)) await this.#attempt({ selection, widest: { topicFilter, fromMs, toMs }, dryRun: true });
    const narrowest = { topicFilter, fromMs, toMs: before ? toMs - MARGIN_MS : world.nowMs };
    for (let attempts = 1; ; attempts++) {
      const attempt = { selection, widest: { topicFilter, fromMs, toMs }, dryRun: false };
      if (await this.#attempt(attempt, () => this.oracle.onErased(narrowest))) break;
      if (attempt.selection !== selection) [selection, toMs] = [attempt.selection, attempt.widest.toMs];
      if (attempts >= FAULTY_ATTEMPTS_MAX) {
        this.#faultChance = 0;
        deployment.stopFaults();
      }
      await pause(RETRY_MS);
    }
    say('operator', `has erased ${topicFilter}`);
    count('erasures');
  }

  /** Resolves with whether it has succeeded. */
  async #attempt(attempt: Attempt, onSuccess = () => {}): Promise<boolean> {
    const { prng, world, say, count, violate } = this.#deps;
    const { selection, widest, dryRun } = attempt;
    say('operator', `${dryRun ? 'counts' : 'erases'} ${JSON.stringify(selection)}`);
    if (!dryRun) this.oracle.runs.add(widest);
    const outcome = await (prng.chance(0.4) ? this.#embedded(attempt) : this.#inParts(attempt)).then(
      () => (dryRun ? 'dry run' : 'success'),
      (error: unknown) => {
        if (!isExpected(error)) violate(error);
        say('operator', `is told: ${String(error)}`);
        return error instanceof CodedError && error.code === 'ERASURE_REFUSED' ? 'refusal' : 'failure';
      },
    );
    widest.toMs = Math.min(widest.toMs, world.nowMs);
    if (outcome === 'refusal') this.oracle.runs.delete(widest);
    if (outcome === 'success') onSuccess();
    count(`erasure: ${outcome}`);
    await this.oracle.checkShards(`after a ${outcome}`);
    return outcome === 'success';
  }

  /** As an application does it. The brokers ask each other over their own links. */
  async #embedded({ selection: { topicFilter, afterMs, beforeMs }, dryRun }: Attempt): Promise<void> {
    const [after, before] = [afterMs, beforeMs].map((ms) => (ms === undefined ? undefined : new Date(ms)));
    await this.#onAny(({ admin }, process) => {
      this.#maybeFault('call', process, 10);
      return admin.deleteMessages(topicFilter, { after, before, dryRun });
    });
  }

  /** As the command does it. Each request may reach another broker. */
  async #inParts(attempt: Attempt): Promise<void> {
    const { selection, widest, dryRun } = attempt;
    const plan = await this.#onAny(({ admin }, process) => admin.erasure.plan(selection, this.#askFrom(process)));
    attempt.selection = { ...selection, beforeMs: plan.beforeMs };
    widest.toMs = Math.min(widest.toMs, this.#deps.world.nowMs);
    let cursor: string | undefined;
    do
      ({ cursor } = await this.#onAny(({ admin }, process) => {
        this.#maybeFault('part', process);
        return admin.erasure.runPart({ plan, dryRun, cursor }, this.#askFrom(process));
      }));
    while (cursor !== undefined);
  }

  #askFrom(asker: Process): AskBrokers {
    const ask = (process: Process, step: ErasureStep) => {
      const node = process.node.host.id;
      this.#maybeFault(step.kind, process);
      return this.#on(process, ({ admin }) => admin.erasure.takeStep(step)).then(
        (response) => ({ response }),
        (error: unknown) => {
          if (!isExpected(error)) this.#deps.violate(error);
          return { node, reason: String(error) };
        },
      );
    };
    return async (step) => {
      const outcomes = await Promise.all(this.#deps.deployment.serving.map((process) => ask(process, step)));
      await new Promise<void>((resolve) => asker.clock.setImmediate(resolve)); // never, if the asker has ended
      return { answers: outcomes.filter((one) => 'response' in one), missing: outcomes.filter((one) => 'node' in one) };
    };
  }

  async #onAny<T>(act: (broker: RunningBroker, process: Process) => Promise<T>): Promise<T> {
    const { deployment, prng, pause } = this.#deps;
    while (deployment.serving.length === 0) await pause(RESTART_MS);
    return await this.#on(prng.pick(deployment.serving), act);
  }

  async #on<T>(process: Process, act: (broker: RunningBroker, process: Process) => Promise<T>): Promise<T> {
    const { broker, clock } = process;
    const request = new Promise<T>((resolve) => clock.setImmediate(() => broker && resolve(act(broker, process))));
    const response = await this.#deps.deployment.response(request, () => process.hasEnded);
    if (response === undefined) throw new ProcessEnded(`${process.name} has ended`);
    return response;
  }

  /** The fault begins at some time during the next `steps`. */
  #maybeFault(step: string, process: Process, steps = 1): void {
    const { prng, deployment, pause, say, count } = this.#deps;
    if (!prng.chance(this.#faultChance * steps)) return;
    const fault = prng.pick(['process', 'power', 'stop', 'partition', 'partition'] as const);
    const { node } = prng.chance(0.6) ? process : prng.pick([process, ...deployment.serving]);
    void pause(prng.next() * prng.pick([1, 10, 50]) * steps).then(() => {
      if (!deployment.serving.some((one) => one.node === node)) return;
      say('operator', `meets a fault in the ${step}: ${fault}, machine ${node.host.id}`);
      count(`erasure: fault in ${step}`);
      if (fault === 'partition') deployment.partition(node);
      else if (fault === 'stop') node.stop();
      else node.end(fault, RESTART_MS);
    });
  }
}
