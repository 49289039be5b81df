// A deterministic chaos simulation of a journal cluster. All nodes run in one thread, driven by one seed.
//
//   chaos    Clients append and read while faults are injected. The oracle checks every step (journal-oracle.ts).
//   healing  Faults stop. Every shard must accept appends again, and every closed segment must be fully replicated.
//   hanging  One node's disk hangs. Peers must take over its shards, and then the disk recovers.
//   verdict  All acknowledged or observed records are read back, and every replica is verified.
//   later    With an object store: a day passes and all nodes restart. The store must converge to exactly the objects
//            that the metadata lists, and the verdict is repeated.

import { type SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import { AssertionFailure } from '@robustmq/stdx/assert';
import { KiB } from '@robustmq/stdx/byte-size';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { parseShardId, StorageError } from '@robustmq/storage-adapter';
import { lostRanges } from '../../lost-nodes/declare-nodes-lost.js';
import type { JournalOptions } from '../../model/options.js';
import { HistoryRecorder } from '../history-anomaly-checker.js';
import { FinalChecks } from './final-checks.js';
import { JournalNemesis } from './journal-nemesis.js';
import { JournalOracle } from './journal-oracle.js';
import { randomOptions, randomTierOptions } from './random-options.js';
import { SimClients, type SimShard } from './sim-clients.js';
import { SimDataLoss } from './sim-data-loss.js';
import { SimJournalNode } from './sim-journal-node.js';
import { SimMeta } from './sim-meta.js';
import { SimObjectStore } from './sim-object-store.js';
import { SimOperator } from './sim-operator.js';
import { SimReplicaNetwork } from './sim-replica-network.js';
import { SimWriters } from './sim-writers.js';
import { TierOracle } from './tier-oracle.js';

export interface JournalSimulationOptions {
  readonly seed: number;
  /** The duration of the chaos phase, in simulated seconds. */
  readonly seconds: number;
  /** Values above 0 vary the packet delays, and keep the settings and fault schedule of the seed. */
  readonly timing?: number;
}

export interface JournalSimulationReport {
  readonly seed: number;
  /** A hash of all events. The same seed gives the same hash. */
  readonly trace: number;
  /** The first violated invariant, if any. */
  readonly violation: string | undefined;
  readonly nodes: number;
  /** Disks per node. */
  readonly disks: number;
  readonly replication: number;
  readonly simulatedMs: number;
  readonly events: number;
  readonly checks: number;
  readonly calls: SimClients['calls'];
  /** The call counts of the concurrent named writers, if the run has them. */
  readonly writers: SimWriters['calls'] | undefined;
  /** The final number of segments in the metadata, and the highest epoch of any shard. */
  readonly segments: number;
  readonly epochs: number;
  readonly takeOvers: number;
  readonly repaired: number;
  /** The number of segments uploaded to the object store. */
  readonly tiered: number;
  readonly compactions: number;
  readonly restarts: number;
  readonly swaps: number;
  /** The number of changes to the replication policy. */
  readonly policyChanges: number;
  readonly faults: Readonly<Record<string, number>>;
}

/** From this seed on, a disk loses data, except in the seeds that change the replication factor. */
const DATA_LOSS_SEED = 2_000_000;
const STEP_MS = 100;
const SWEEP_STEPS = 5;
const HEALING_MS = 60_000;
const COMPACTION_MS = 30_000;
/** Time allowed to detect a hung disk and take over its shards. */
const REPLACED_MS = 15_000;
const SETUP_MS = 10_000;
/** Time allowed to read a whole shard. Each of a few hundred segments may need several object store requests. */
const READING_MS = 60_000;
/** Long enough for orphaned objects to become eligible for deletion. */
const DAY_MS = 25 * 3_600_000;
const RECORD_BYTES_MAX = 120;
/** Short, so that tombstones expire during the run. */
const TOMBSTONE_MS = 1_000;

/** Runs a simulation and always resolves with a report. Do not run two concurrently in one process. */
export function simulateJournal(options: JournalSimulationOptions): Promise<JournalSimulationReport> {
  return new JournalSimulation(options).run();
}

class JournalSimulation {
  readonly #options: JournalSimulationOptions;
  readonly #prng: Prng;
  readonly #world = new SimWorld();
  readonly #hosts = new Map<number, SimHost>();
  readonly #nodes: readonly SimJournalNode[];
  readonly #network: SimReplicaNetwork;
  readonly #meta: SimMeta;
  readonly #objects: SimObjectStore | undefined;
  readonly #oracle: JournalOracle;
  readonly #tierOracle: TierOracle | undefined;
  readonly #seen = new HistoryRecorder();
  readonly #clients: SimClients;
  /** Present in about half of the runs. */
  readonly #writers: SimWriters | undefined;
  /** Present for every fifth seed. */
  readonly #operator: SimOperator | undefined;
  readonly #nemesis: JournalNemesis;
  readonly #dataLoss: SimDataLoss | undefined;
  readonly #verdict: FinalChecks;
  readonly #shards: readonly SimShard[];
  readonly #replication: number;
  /** Disks per node. */
  readonly #disks: number;
  readonly #attention: Prng;
  #phase: 'setup' | 'chaos' | 'healing' | 'hanging' | 'later' | 'verdict' = 'setup';
  /** The object store's time when the clocks were advanced by a day. */
  #dayBeganMs = Number.NEGATIVE_INFINITY;
  #violation: { readonly error: unknown; readonly phase: string; readonly atMs: number } | undefined;
  #restarts = 0;
  #repaired = 0;
  #compactions = 0;

  constructor({ seed, seconds, timing }: JournalSimulationOptions) {
    this.#options = { seed, seconds };
    this.#prng = createPrng(seed);
    this.#attention = this.#prng.fork('attention');
    const setup = this.#prng.fork('setup');
    const count = setup.pick([3, 3, 4, 5, 5]);
    this.#disks = setup.pick([1, 1, 2]);
    this.#replication = count === 5 && setup.chance(0.4) ? 5 : 3;
    this.#shards = Array.from({ length: setup.between(1, 3) }, (_, i) => ({
      name: parseShardId(`shard-${i}`),
      cleanup: setup.chance(0.4) ? 'compact' : 'keep',
    }));
    const ids = Array.from({ length: count }, (_, i) => i + 1);
    for (const id of ids) this.#hosts.set(id, { id, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 });
    const world = this.#world;
    this.#meta = new SimMeta(world, this.#prng.fork('meta'), seed);
    if (seed % 5 === 0)
      this.#operator = new SimOperator({
        world,
        prng: this.#prng.fork('operator'),
        meta: this.#meta.memory,
        nodes: ids,
      });
    this.#network = new SimReplicaNetwork({
      world,
      prng: this.#prng.fork(`network${timing || ''}`),
      hosts: this.#hosts,
      answered: (to, request, answer) =>
        void this.#oracle.checkAnswer(to, request, answer, this.#meta.memory).catch((error) => this.#violate(error)),
    });
    const tier = this.#prng.fork('tier');
    this.#objects = tier.chance(0.5) ? new SimObjectStore(world, tier.fork('store')) : undefined;
    this.#tierOracle = this.#objects && new TierOracle(this.#objects);
    const diskHangMs = this.#prng.fork('hang').pick([300, 5_000]);
    // Every fourth seed has watchers, combines appends and delays the spare replicas.
    const isLive = seed % 4 === 1;
    const spareReplicaDelayMs = isLive ? 100 : 0;
    const options = {
      ...randomOptions(setup, this.#operator?.startsUnreplicated ? 1 : this.#replication),
      ...randomTierOptions(tier),
      diskHangMs,
      spareReplicaDelayMs,
    };
    const { inflightBytesMax = 0, followerBytesMax = 0, replicaBytesMax = 0 } = options;
    this.#oracle = new JournalOracle(
      { inflightBytesMax, followerBytesMax, replicaBytesMax, appendBytesMax: 4 * KiB },
      this.#operator?.lowestFactor,
    );
    this.#nodes = [...this.#hosts.values()].map((host) => this.#node(host, options));
    this.#clients = new SimClients({
      world,
      nodes: this.#nodes,
      shards: this.#shards,
      recordBytesMax: RECORD_BYTES_MAX,
      prng: this.#prng.fork('clients'),
      clients: setup.between(2, 6),
      pauseMs: setup.pick([10, 40, 150]),
      watches: isLive,
      acknowledged: (shard, last) => this.#oracle.checkAcknowledged(this.#nodes, shard, last),
      seen: this.#seen,
      violated: (error) => this.#violate(error),
    });
    this.#writers = this.#newWriters(this.#prng.fork('writers'));
    if (seed >= DATA_LOSS_SEED && !this.#operator)
      this.#dataLoss = new SimDataLoss({
        world,
        prng: this.#prng.fork('data loss'),
        nodes: this.#nodes,
        meta: this.#meta,
        oracle: this.#oracle,
        crash: (node, what, downMs) => this.#crash(node, what, downMs),
      });
    this.#nemesis = new JournalNemesis({
      maySwap: this.#dataLoss === undefined,
      world,
      nodes: this.#nodes,
      network: this.#network,
      meta: this.#meta,
      oracle: this.#oracle,
      objects: this.#objects,
      prng: this.#prng.fork('nemesis'),
      meanMs: setup.pick([300, 1000, 3000]),
      crash: (node, what, downMs) => this.#crash(node, what, downMs),
    });
    this.#verdict = new FinalChecks(
      {
        nowMs: () => this.#world.nowMs,
        hasFailed: () => this.#violation !== undefined,
        violate: (error) => this.#violate(error),
        guard: (check) => this.#guard(check),
        pass: (forMs) => this.#pass(forMs),
        awaited: (asked) => this.#awaited(asked),
      },
      {
        nodes: this.#nodes,
        shards: this.#shards,
        network: this.#network,
        meta: this.#meta,
        oracle: this.#oracle,
        clients: this.#clients,
        writers: this.#writers,
      },
    );
  }

  async run(): Promise<JournalSimulationReport> {
    const weather = this.#network.weather;
    this.#network.heal();
    const { answerLoss } = this.#meta;
    // If the response to its creation is lost, an unreplicated shard opens only at the next start of its node.
    if (this.#operator?.startsUnreplicated) this.#meta.answerLoss = 0;
    await this.#setUp();
    this.#meta.answerLoss = answerLoss;
    this.#network.weather = weather;
    this.#phase = 'chaos';
    this.#nemesis.start();
    this.#operator?.start();
    this.#dataLoss?.run(this.#options.seconds * 1000).catch((error: unknown) => this.#violate(error));
    this.#clients.start();
    this.#writers?.start();
    await this.#pass(this.#options.seconds * 1000);
    this.#phase = 'healing';
    this.#heal();
    await this.#pass(1_500);
    await this.#awaited(Promise.all([this.#clients.stop(), this.#writers?.stop()]));
    await this.#converge();
    await this.#hangOne();
    await this.#verify();
    if (this.#objects) {
      await this.#passDay(this.#objects);
      await this.#verify();
    }
    return this.#report();
  }

  #newWriters(prng: Prng): SimWriters | undefined {
    const shard = this.#shards.find(({ cleanup }) => cleanup === 'keep')?.name;
    if (shard === undefined || prng.chance(0.5)) return undefined;
    const violated = (error: unknown) => this.#violate(error);
    return new SimWriters({ world: this.#world, prng, nodes: this.#nodes, shard, seen: this.#seen, violated });
  }

  #node(host: SimHost, options: Omit<JournalOptions, 'directory' | 'nodeId'>): SimJournalNode {
    return new SimJournalNode(host, {
      world: this.#world,
      network: this.#network,
      meta: this.#meta,
      objects: this.#objects,
      options: { ...options, zone: this.#operator?.zoneOf(host.id) ?? '' },
      prng: this.#prng.fork(`node ${host.id}`),
      disks: this.#disks,
      failed: (node, error) => this.#failed(node, error),
    });
  }

  async #setUp(): Promise<void> {
    for (const node of this.#nodes) this.#world.schedule(0, { source: 'script', fire: () => node.start() });
    const created = new Set<string>();
    const untilMs = this.#world.nowMs + SETUP_MS;
    while (created.size < this.#shards.length && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs) return this.#violate(new AssertionFailure('shards cannot be created'));
      for (const [at, { name, cleanup }] of this.#shards.entries()) {
        const storage = this.#nodes[at % this.#nodes.length]?.running?.storage;
        const config = cleanup === 'compact' ? { cleanup, tombstoneMs: TOMBSTONE_MS } : { cleanup };
        storage?.createShard(name, config).then(
          () => created.add(name),
          (error: unknown) => {
            if (!(error instanceof StorageError && error.code === 'UNAVAILABLE')) this.#violate(error);
          },
        );
      }
      await this.#pass(STEP_MS * 5);
    }
  }

  async #pass(forMs: number): Promise<void> {
    const untilMs = this.#world.nowMs + forMs;
    while (this.#world.nowMs < untilMs && this.#violation === undefined) {
      await this.#world.runUntil(Math.min(untilMs, this.#world.nowMs + STEP_MS));
      await this.#check();
    }
  }

  async #check(): Promise<void> {
    for (const node of this.#nodes) {
      const status = node.running?.engine.disks.status;
      // A failed journal exits its process and is restarted.
      if (status?.kind === 'failed') this.#failed(node, status.cause);
      else if (node.isDegraded && this.#isNoticed()) this.#crash(node, 'process', 300);
      for (const why of node.running?.engine.replication.queue.lost.values() ?? [])
        this.#violate(new AssertionFailure(why));
    }
    if (this.#network.tooLarge > 0)
      this.#violate(new AssertionFailure('a message exceeds the size limit of its stream'));
    const sweeping = this.#oracle.checks % SWEEP_STEPS === 0 ? this.#prng.pick(this.#nodes) : undefined;
    sweeping?.running?.engine.replication.removal.sweep().catch(() => {}); // metadata errors and crashes are expected
    try {
      await this.#oracle.check(this.#nodes, this.#meta.memory);
      await this.#tierOracle?.check(this.#oracle.chains.values());
    } catch (error) {
      this.#violate(error);
    }
  }

  /** Returns whether the simulated operator notices a failed disk and restarts the node. */
  #isNoticed(): boolean {
    return this.#phase === 'healing' || this.#attention.chance(STEP_MS / 3000);
  }

  #failed(node: SimJournalNode, error: unknown): void {
    if (error instanceof AssertionFailure) {
      this.#violate(error);
      return;
    }
    this.#restarts++;
    this.#crash(node, 'process', 300);
  }

  #crash(node: SimJournalNode, what: 'power' | 'process', downMs: number): void {
    this.#guard(() => {
      if (node.running) this.#oracle.observeEnd(node.running);
    });
    this.#repaired += node.running?.engine.replication.auditor.repaired ?? 0;
    this.#compactions += node.running?.engine.compactor.compactions ?? 0;
    node.crash(what);
    const { life } = node.host;
    this.#world.schedule(downMs, {
      source: 'script',
      fire: () => {
        if (node.host.life === life) node.start();
      },
    });
  }

  #heal(): void {
    this.#nemesis.heal();
    this.#operator?.stop();
    this.#dataLoss?.stop();
    for (const node of this.#nodes) {
      if (node.running) continue;
      node.crash('process');
      node.start();
    }
  }

  /** Hangs the disk of one node, without an error and without a restart. */
  async #hangOne(): Promise<void> {
    if (this.#violation !== undefined) return;
    this.#phase = 'hanging';
    const node = this.#prng.fork('hanging').pick(this.#nodes);
    let untilMs = this.#world.nowMs + REPLACED_MS;
    const latestMs = untilMs + HEALING_MS;
    node.hangs = true;
    while (!(await this.#takesAppends()) || (node.running?.engine.shards.size ?? 0) > 0) {
      if (this.#violation !== undefined) return;
      // A disk that stalled during the chaos takes no shards until it has been stable for a while.
      if (this.#nodes.some((other) => other !== node && other.running?.engine.disks.live?.hangs))
        untilMs = Math.min(latestMs, this.#world.nowMs + REPLACED_MS);
      if (this.#world.nowMs < untilMs) continue;
      return this.#violate(
        new AssertionFailure(`the disk of node ${node.id} hangs, and it is not replaced: ${this.#describeState()}`),
      );
    }
    node.hangs = false;
    await this.#converge();
  }

  /** Restarts all nodes a day later. The orphan collector needs old objects, and runs once after a restart. */
  async #passDay(objects: SimObjectStore): Promise<void> {
    this.#phase = 'later';
    for (const node of this.#nodes) this.#crash(node, 'process', 1_000);
    await this.#pass(500); // lets in-flight uploads arrive
    this.#dayBeganMs = this.#world.clock(objects.host).wallTime();
    for (const host of [objects.host, ...this.#hosts.values()]) host.wallOffsetMs += DAY_MS;
    await this.#pass(1_000);
    await this.#converge();
  }

  async #converge(): Promise<void> {
    const untilMs = this.#world.nowMs + HEALING_MS;
    while (this.#world.nowMs < untilMs && this.#violation === undefined) {
      // Errors are ignored, because the loop retries.
      for (const { running } of this.#nodes) running?.engine.replication.setMode('serves').catch(() => {});
      const isHealed = (await this.#takesAppends()) && this.#isFullyReplicated() && this.#orphans.length === 0;
      if (isHealed && (!this.#operator || (await this.#operator.hasConverged([...this.#oracle.chains.values()]))))
        return await this.#awaitCompaction();
      await this.#pass(500);
    }
    if (this.#violation === undefined)
      this.#violate(new AssertionFailure(`the cluster did not recover after healing: ${this.#describeState()}`));
  }

  /** Waits until compaction has removed all superseded records, even in idle shards. */
  async #awaitCompaction(): Promise<void> {
    const untilMs = this.#world.nowMs + COMPACTION_MS;
    while (!this.#isCompacted() && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs)
        this.#violate(new AssertionFailure(`superseded records were not compacted: ${this.#describeState()}`));
      await this.#pass(500);
    }
  }

  #isCompacted(): boolean {
    return [...this.#oracle.chains.values()].every(({ record, segments }) => {
      const closed = segments.filter(({ state }) => state === 'closed');
      return (
        record.config.cleanup !== 'compact' || (closed.length <= 1 && closed.every(({ generation }) => generation > 0))
      );
    });
  }

  async #takesAppends(): Promise<boolean> {
    let taking = 0;
    for (const { name } of this.#shards) {
      this.#clients.probe(name).then(
        (done) => {
          if (done) taking++;
        },
        (error: unknown) => this.#violate(error),
      );
    }
    await this.#pass(1_000);
    return taking === this.#shards.length;
  }

  /** Returns whether every closed segment is fully replicated on existing disks. */
  #isFullyReplicated(): boolean {
    if (this.#nodes.some(({ running }) => running?.engine.segmentRepair.corruptRanges)) return false;
    const present = new Set(this.#nodes.flatMap(({ disks }) => disks.map(({ incarnation }) => incarnation)));
    return [...this.#oracle.chains.values()].every(({ record, segments }) =>
      segments.every(({ state, replicas, tier }) => {
        const isOnlyTiered = tier !== undefined && replicas.length === 0;
        const held = replicas.filter(({ incarnation }) => present.has(incarnation)).length;
        return state !== 'closed' || held >= (record.replication ?? 1) || isOnlyTiered;
      }),
    );
  }

  /** The unreferenced objects that are more than a day old. */
  get #orphans(): readonly string[] {
    return this.#tierOracle?.orphans(this.#oracle.chains.values(), this.#dayBeganMs) ?? [];
  }

  async #verify(): Promise<void> {
    if (this.#violation !== undefined) return;
    this.#phase = 'verdict';
    await this.#verdict.verify();
    const [lost] = await lostRanges(this.#meta.memory);
    if (lost) this.#violate(new AssertionFailure(`a loss was recorded: ${JSON.stringify(lost)}`));
  }

  /** Advances the simulation until the promise settles. Returns undefined if it does not. */
  async #awaited<T>(asked: Promise<T>): Promise<T | undefined> {
    let settled: { readonly value: T | undefined } | undefined;
    asked.then(
      (value) => {
        settled = { value };
      },
      (error: unknown) => {
        this.#violate(error);
        settled = { value: undefined };
      },
    );
    for (let waited = 0; !settled && waited < READING_MS; waited += 20)
      await this.#world.runUntil(this.#world.nowMs + 20);
    return settled?.value;
  }

  #guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#violate(error);
    }
  }

  #violate(error: unknown): void {
    this.#violation ??= { error, phase: this.#phase, atMs: Math.round(this.#world.nowMs) };
  }

  #describeState(): string {
    const nodes = this.#nodes.map(({ id, running }) => {
      if (!running) return `${id} down`;
      const { engine } = running;
      return `${id} ${engine.disks.status.kind} writes ${engine.shards.size}, takes over ${engine.replication.queue.size}`;
    });
    const chains = [...this.#oracle.chains.values()].map(
      ({ record, segments }) =>
        `${record.name} e${record.epoch} w${record.writer?.node}: ${segments
          .slice(-40)
          .filter(({ state, replicas }) => state !== 'closed' || replicas.length !== record.replication)
          .map(({ epoch, state, replicas }) => `${epoch}${state[0]}${replicas.map(({ node }) => node).join('')}`)
          .join(' ')}`,
    );
    return [...nodes, ...chains, `orphans ${this.#orphans.slice(0, 10).join(' ')}`].join('; ');
  }

  #report(): JournalSimulationReport {
    const chains = [...this.#oracle.chains.values()];
    const violation = this.#violation;
    const inflicted = this.#dataLoss?.inflicted;
    return {
      seed: this.#options.seed,
      trace: this.#world.trace,
      violation: violation && `${describe(violation.error)} (${violation.phase}, ${violation.atMs} ms)`,
      nodes: this.#nodes.length,
      disks: this.#disks,
      replication: this.#replication,
      simulatedMs: this.#world.nowMs,
      events: this.#world.events,
      checks: this.#oracle.checks,
      calls: this.#clients.calls,
      writers: this.#writers?.calls,
      segments: chains.reduce((sum, { segments }) => sum + segments.length, 0),
      epochs: Math.max(0, ...chains.map(({ record }) => record.epoch)),
      takeOvers: new Set(chains.map(({ record }) => record.writer?.token)).size,
      repaired: this.#nodes.reduce(
        (sum, { running }) => sum + (running?.engine.replication.auditor.repaired ?? 0),
        this.#repaired,
      ),
      tiered: this.#tierOracle?.tiered ?? 0,
      compactions: this.#nodes.reduce(
        (sum, { running }) => sum + (running?.engine.compactor.compactions ?? 0),
        this.#compactions,
      ),
      restarts: this.#restarts,
      swaps: this.#nemesis.swaps,
      policyChanges: this.#operator?.changes ?? 0,
      faults: { ...Object.fromEntries(this.#nemesis.counts), ...(inflicted && { [inflicted]: 1 }) },
    };
  }
}

function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error instanceof AssertionFailure) return error.message;
  const stack = error.stack?.split('\n').slice(1, 4).join(' <').replace(/\s+/g, ' ') ?? '';
  return `${error.name}: ${error.message}${stack}${error.cause === undefined ? '' : `, because ${describe(error.cause)}`}`;
}
