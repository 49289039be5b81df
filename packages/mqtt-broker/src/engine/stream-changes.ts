// Changes the streams of a running broker: applies each step of the plan (stream-plan.ts), reports it to the peers, and
// writes the next step when it is due. A standalone broker takes the same steps without waiting for the metadata.

import { unchanged } from '@robustmq/meta-raft/client';
import { at } from '@robustmq/stdx/at';
import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import { BROKER_KEYS, type ListedBroker } from '../cluster/broker-list.js';
import {
  decodePlan,
  digestOf,
  encodePlan,
  nextStep,
  planKey,
  routingOf,
  type StreamPlan,
  withEnds,
} from '../cluster/stream-plan.js';
import { changesBetween, type StreamsStatus, statusOf } from '../cluster/stream-status.js';
import type { StreamControl } from '../engine-api/engine-contract.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import { holdersOf, type StreamSet, streamSetOf } from '../log/open-message-shards.js';
import { checkStreamChange, resolveStreamPolicies, type StreamPolicy } from '../log/stream-config-parser.js';
import { checkStorages, labelOf, openSlots, withSlots } from '../log/stream-shard-assignment.js';
import { PrefixWatcher } from '../metadata/prefix-watcher.js';
import type { MessagePipeline } from '../pipeline/message-pipeline-wiring.js';
import type { ClusterWiring } from './cluster-wiring.js';
import type { JoinDeps, JoinedShards } from './open-shards-and-join.js';

/**
 * Returns the names of the bridges that read a filter from another shard than `shardOf` returns. Such a bridge would
 * miss the messages that its stream no longer gets.
 */
export type BridgesReading = (shardOf: (filter: string) => number | undefined) => Promise<readonly string[]>;

export interface StreamChangesDeps extends JoinDeps, JoinedShards {
  readonly options: ResolvedEngineOptions;
  readonly messages: MessagePipeline;
  readonly clusterWiring: Pick<ClusterWiring, 'follow'>;
  readonly bridgesReading?: BridgesReading | undefined;
}

const RETRY_MS = 500;
const UNSETTLED = 'a node is starting or has just stopped';
/** How long set() waits for a standalone broker to complete the change. */
const SET_MS_MAX = 2000;

export class StreamChanges implements StreamControl {
  readonly #deps: StreamChangesDeps;
  #wanted: StreamSet;
  /** The newest known plan. */
  #plan: StreamPlan;
  /** The plan by which this broker routes. */
  #applied: StreamPlan;
  /** The last step of a change that this broker has completed. */
  #completed = 0;
  #obstacle: string | undefined;
  #loggedReason: string | undefined;
  #state: 'new' | 'open' | 'closed' = 'new';
  #running: Promise<void> = Promise.resolve();
  #isQueued = false;
  #retry: Timer | undefined;
  #watch: PrefixWatcher | undefined;

  constructor(deps: StreamChangesDeps) {
    this.#deps = deps;
    this.#wanted = streamSetOf(deps.options);
    this.#plan = deps.plan;
    this.#applied = deps.plan;
  }

  get status(): StreamsStatus {
    return statusOf(this.#applied, this.#wanted, this.#peers, this.#obstacle);
  }

  get #peers(): ListedBroker[] {
    const { others } = this.#deps;
    return others.listed.filter(({ epoch }) => epoch !== others.epoch).sort((a, b) => a.node - b.node);
  }

  /** Called once the broker has joined and has adopted the sessions of stopped brokers. */
  start(): void {
    this.#state = 'open';
    if (this.#deps.others.admitsPeers) this.check();
  }

  async set(streams: readonly (StreamPolicy | string)[]): Promise<void> {
    const { options, otherStorages, others, clock, logger } = this.#deps;
    const wanted = streamSetOf({ ...options, streams: resolveStreamPolicies(streams, (text) => logger.warn(text)) });
    checkStreamChange(options.streams, wanted.streams);
    checkStorages(holdersOf(wanted, options), otherStorages);
    this.#wanted = wanted;
    this.check();
    if (!others.admitsPeers) await waitAtMost(clock, SET_MS_MAX, this.#running);
  }

  /** Takes the steps that are due. Called whenever the plan, the broker list or the configuration changes. */
  check(): void {
    if (this.#isQueued || this.#state !== 'open') return;
    this.#isQueued = true;
    this.#running = this.#running.then(async () => {
      this.#isQueued = false;
      this.#retry?.cancel();
      for (let plan: StreamPlan | undefined; plan !== this.#plan && this.#state === 'open'; ) {
        plan = this.#plan;
        await this.#take(plan);
      }
    });
  }

  close(): void {
    this.#state = 'closed';
    this.#retry?.cancel();
    this.#watch?.close();
  }

  /** Watches the plan, unless the cluster has never had a stream and this broker wants none. Errors: MetaError. */
  async #watchPlan(): Promise<void> {
    const { others, options, shards } = this.#deps;
    const isNeeded = shards.ids.length > shards.spread || digestOf(this.#wanted) !== '';
    if (this.#watch !== undefined || !others.admitsPeers || !isNeeded) return;
    this.#watch = await PrefixWatcher.open(planKey(options.tenant), {
      ...this.#deps,
      onProgress: undefined,
      onChange: (changes) => this.#onPlan(decodePlan(changes.get(''))),
    });
    if (this.#state === 'closed') this.#watch.close();
  }

  #onPlan(plan: StreamPlan): void {
    if (plan.step <= this.#plan.step) return;
    this.#plan = plan;
    this.check();
  }

  /** Never rejects. */
  async #take(plan: StreamPlan): Promise<void> {
    const { others, clock, logger } = this.#deps;
    const failed = (error: unknown) => `this node cannot apply the change: ${errorMessage(error)}`;
    const obstacle = await this.#complete(plan).catch(failed);
    if (this.#state !== 'open') return;
    const own = { wanted: digestOf(this.#wanted), step: this.#completed };
    others.reportStreams(own);
    const reports = [own, ...this.#peers.map(({ streams }) => streams)];
    const next = nextStep(plan, { wanted: this.#wanted, reports }, Math.floor(clock.wallTime()));
    this.#obstacle = (next && (await this.#write(next).catch(failed))) ?? obstacle;
    if (this.#state !== 'open' || plan !== this.#plan) return;
    if (this.#obstacle !== undefined) this.#retry = clock.setTimer(RETRY_MS, () => this.check());
    // Waiting for the peers to complete a step is routine.
    const reason = plan.change === undefined ? this.status.pending?.reason : this.#obstacle;
    if (reason !== undefined && reason !== this.#loggedReason) logger.info(`a stream change is pending: ${reason}`);
    this.#loggedReason = reason;
  }

  /** Errors: StorageError, MetaError, INVALID_OPTION. */
  async #complete(plan: StreamPlan): Promise<undefined> {
    await this.#watchPlan();
    if (plan !== this.#applied) await this.#apply(plan);
    if (plan.change === undefined || this.#completed === plan.step || this.#state !== 'open') return;
    if (plan.change.stage === 'switch') await this.#deps.messages.settled(); // appends under the previous routing
    this.#completed = plan.step;
  }

  async #apply(plan: StreamPlan): Promise<void> {
    const { shards, messages, logger } = this.#deps;
    await this.#openShards(plan);
    if (this.#state !== 'open') return;
    shards.route(routingOf(plan));
    messages.onStreamsChanged();
    const changes = changesBetween(this.#applied.active, plan.active);
    if (changes.length > 0) logger.info(`a stream change is complete: ${changes.join(', ')}`);
    this.#applied = plan;
  }

  /** Opens the plan's shards, applies their retention, and reads their log ends. */
  async #openShards(plan: StreamPlan): Promise<void> {
    const { options, shards, layout, others, messages, clusterWiring } = this.#deps;
    const routing = routingOf(plan);
    // A stream keeps its settings until the switch, because a cancelled change must not have deleted messages.
    const all = [routing.next, routing.written].flatMap((set) => holdersOf(set, options));
    const holders = [...new Map(all.map((holder) => [labelOf(holder), holder])).values()];
    const agreement = others.admitsPeers ? { agree: () => layout.slots() } : undefined;
    const slots = await openSlots(holders, { ...this.#deps, tenant: options.tenant, behind: shards.spread, agreement });
    if (this.#state !== 'open') return;
    for (const shard of shards.add(slots)) {
      messages.addShard(shard);
      if (others.admitsPeers) clusterWiring.follow(shard, at(shards.ids, shard));
    }
  }

  /** Returns why the step was not written, or undefined if it was, or if a peer was faster. Errors: MetaError. */
  async #write(due: StreamPlan): Promise<string | undefined> {
    const { meta, options, others, layout, shards, bridgesReading } = this.#deps;
    const key = planKey(options.tenant, others.admitsPeers);
    const epochs = others.listed.map(({ epoch }) => epoch);
    const [kv, newest] = others.admitsPeers ? await Promise.all([meta.get(key), meta.get(BROKER_KEYS.newest)]) : [];
    const stored = decodePlan(kv?.value);
    if (stored.step >= due.step) return void this.#onPlan(stored);
    if (others.admitsPeers && !this.#isSettled(epochs, Number(newest?.value.toString()))) return UNSETTLED;
    // Both checks follow the reports of all brokers, so no bridge starts to rely on a stream, and no append is pending.
    const shardOf = (filter: string) => shards.streams.coveringThroughout(filter)?.shard;
    const names = (due.change?.stage === 'switch' && (await bridgesReading?.(shardOf))) || [];
    if (names.length > 0) return `these bridges still read from a stream that changes: ${names.join(', ')}`;
    if (shards.isSwitching) await this.#openShards(due);
    const next = withEnds(due, shards);
    const put = { key, value: encodePlan(next) };
    if (!others.admitsPeers) {
      meta.put(key, put.value).catch(() => {}); // see openAlone()
      return void this.#onPlan(next);
    }
    const holders = next.change?.stage === 'prepare' ? holdersOf(next.change.to, options) : [];
    const slots = await layout.appending((labels) => withSlots(labels, holders));
    const { succeeded } = await meta.transact({
      when: [unchanged(key, kv), unchanged(BROKER_KEYS.newest, newest), ...slots.when],
      then: [{ put }, ...slots.then],
    });
    if (succeeded) this.#onPlan(next);
    else this.check();
    return undefined;
  }

  /** Whether the brokers in `reported` are all that can still append, and every session has an owner. */
  #isSettled(reported: readonly number[], newest: number): boolean {
    const { others } = this.#deps;
    const isComplete = others.listed.every(({ epoch, state }) => reported.includes(epoch) && state !== 'joining');
    return isComplete && others.isSettled && (reported.includes(newest) || !others.isListed(newest));
  }
}
