// A declared queue with a hash strategy. Some jobs fail once, some run long and hold back the cursor, and all jobs of
// some keys become dead letters, which an operator retries.
//
// Invariants, for MQTT workers and for work():
//   - The last job of a key to finish is the last one published.
//   - Two jobs of a key never run at once. A job runs until it is acknowledged or aborted, or its connection closes.
//     During a fault, a broker may have been replaced without knowing it, and the jobs of its workers are exempt.
//   - A job keeps its id, also as a dead letter.

import type { WorkContext } from '@robustmq/mqtt-broker';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { assert } from '@robustmq/stdx/assert';
import { CodedError } from '@robustmq/stdx/coded-error';
import { checkedLabelOf } from '@robustmq/stdx/internal/payloads';
import { RESTART_MS } from '../brokers/sim-node.js';
import { takeLabel } from '../brokers/take-label.js';
import type { Process } from '../ledger/deployment.js';
import type { QueueDeps } from '../ledger/queue-clients.js';
import { jobIdOf, stayInGroup } from './mqtt-worker.js';
import { numberOf, quiet, Series } from './series.js';

/** A hash strategy overrides `parallelDispatch`. */
const QUEUE = { filter: 'jobs/#', deliveriesMax: 4, retryDelayMs: 100, parallelDispatch: true, jobProperties: true };
/** Outlasts a failover. */
const LONG_JOB_MS = 4_000;

interface Run {
  readonly payload: string;
  readonly id: string;
  readonly isLost: () => boolean;
}

export class KeyedJobs {
  readonly #deps: QueueDeps;
  readonly #series = new Map<string, Series>();
  /** The keys whose jobs all fail. */
  readonly #broken = new Set<Series>();
  readonly #failedOnce = new Set<string>();
  readonly #ids = new Map<string, string>();
  /** The run of each key that has started last. */
  readonly #latest = new Map<Series, Run>();
  /** The keys that had a job on a broker that may have been replaced. */
  readonly #exempt = new Set<Series>();
  #deliveries = 0;

  constructor(deps: QueueDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    const { deployment, prng, violate } = this.#deps;
    const strategy = prng.pick(['hash_topic', 'hash_client'] as const);
    await deployment.command(({ queues }) => queues.add('workers', { ...QUEUE, strategy }));
    for (const clientId of ['worker1', 'worker2']) this.#workOverMqtt(clientId).catch(violate);
    if (prng.chance(0.5)) return;
    deployment.onServing.add((process, broker) => this.#work(process, broker));
    for (const process of deployment.serving) if (process.broker) this.#work(process, process.broker);
  }

  async publish(isOver: () => boolean): Promise<void> {
    const { prng, pause } = this.#deps;
    const repairs: Promise<void>[] = [];
    while (!isOver()) {
      const series = new Series(`jobs/${this.#series.size}`, prng.between(2, 3));
      this.#series.set(series.topic, series);
      if (prng.chance(0.2)) this.#broken.add(series);
      await series.publish(this.#deps);
      if (this.#broken.has(series) && series.isComplete) repairs.push(this.#retryDeadLetters(series));
      await pause(prng.between(1, 500));
    }
    await Promise.all(repairs);
  }

  async check(): Promise<void> {
    await quiet(this.#deps, () => this.#deliveries);
    for (const series of this.#series.values())
      if (!this.#exempt.has(series) && (await this.#deadLettersOf(series)).length === 0)
        series.checkLastValue(this.#deps);
  }

  async #retryDeadLetters(series: Series): Promise<void> {
    const { deployment, prng, pause, say, count } = this.#deps;
    let ids: string[] = [];
    for (; ids.length < series.length; await pause(500)) ids = await this.#deadLettersOf(series);
    this.#broken.delete(series);
    for (const selection of prng.chance(0.5) ? [{ topicFilter: series.topic }] : ids.map((id) => [id])) {
      say('operator', `retries ${JSON.stringify(selection)} of ${series.topic}`);
      await deployment.command(({ queues }) => queues.retry('workers', selection));
    }
    count('retried dead letters', ids.length);
  }

  /** Returns the ids in the order of publication. */
  async #deadLettersOf({ topic: topicFilter }: Series): Promise<string[]> {
    let ids: string[] = [];
    await this.#deps.deployment.command(async ({ queues }) => {
      const { items } = await queues.deadLetters('workers', { topicFilter });
      for (const { id, payload } of items) this.#checkId(checkedLabelOf(payload), id);
      ids = items.toSorted((a, b) => Buffer.compare(a.payload, b.payload)).map(({ id }) => id);
    });
    return ids;
  }

  #workOverMqtt(clientId: string): Promise<never> {
    const member = { clientId, filter: `$share/workers/${QUEUE.filter}` };
    return stayInGroup(this.#deps, member, async ({ payload, packet, isLost, end }) => {
      const outcome = await this.#run({ payload, id: jobIdOf(packet), isLost });
      end(outcome === 'failed' ? ReasonCode.unspecifiedError : ReasonCode.success);
    });
  }

  #work(process: Process, broker: RunningBroker): void {
    const handler = async ({ payload }: { readonly payload: Buffer }, { jobId: id, signal }: WorkContext) => {
      const isLost = () => signal.aborted || process.hasEnded;
      const outcome = await this.#run({ payload: takeLabel(payload), id, isLost });
      await new Promise<void>((resolve) => process.clock.setImmediate(resolve)); // never, if the process has ended
      if (outcome === 'failed') throw new Error('the job fails');
    };
    const work = () =>
      broker
        .work('workers', QUEUE.filter, handler, { concurrency: 4 })
        .catch((error: unknown) =>
          error instanceof CodedError ? process.clock.setTimer(RESTART_MS, work) : this.#deps.violate(error),
        );
    process.clock.setImmediate(work);
  }

  async #run(run: Run): Promise<'failed' | 'ended'> {
    const { prng, deployment, features, pause, violate } = this.#deps;
    const { payload, id, isLost } = run;
    const series = this.#series.get(payload.split(' ')[0] ?? '');
    assert(series !== undefined, 'a job must have been published');
    this.#deliveries++;
    this.#checkId(payload, id);
    this.#latest.set(series, run);
    if (this.#fails(series, payload)) return 'failed';
    await pause(prng.chance(0.15) ? LONG_JOB_MS : prng.between(1, 30));
    if (isLost()) return 'ended';
    series.seen.push(numberOf(payload));
    const latest = this.#latest.get(series);
    if (latest === run) return 'ended';
    if (features.has('faults') && deployment.isImpaired) this.#exempt.add(series);
    else violate(`${latest?.payload} started while ${payload} was running`);
    return 'ended';
  }

  #checkId(payload: string, id: string): void {
    const first = this.#ids.get(payload) ?? id;
    this.#ids.set(payload, first);
    if (id !== first) this.#deps.violate(`the id of the job ${payload} changed from ${first} to ${id}`);
  }

  #fails(series: Series, payload: string): boolean {
    if (this.#broken.has(series)) return true;
    if (this.#failedOnce.has(payload) || this.#deps.prng.chance(0.7)) return false;
    this.#failedOnce.add(payload);
    return true;
  }
}
