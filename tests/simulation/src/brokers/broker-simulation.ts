// The broker simulation: several machines in one thread, fully determined by one seed.
//
//   chaos    clients connect, disconnect, publish and subscribe while faults are injected
//   healing  faults stop; every client must be served again and receive its pending messages
//   verdict  the client history is checked (history.ts)

import { isDeepStrictEqual } from 'node:util';
import { SimWorld } from '@robustmq/meta-raft/testing';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { Application } from './application.js';
import { BrokerNemesis } from './broker-nemesis.js';
import type { BrokerLife, BrokerProgram, Serving } from './broker-program.js';
import { ClaimOracle } from './claim-oracle.js';
import { drawClients, JOBS } from './draw-clients.js';
import { embedded } from './embedded.js';
import { SharedMeta } from './far-meta.js';
import { SharedStorage, withLowSpace } from './far-storage.js';
import { checkOmissions } from './feed-oracle.js';
import { type Arrival, History } from './history.js';
import { leftoversOf } from './leftovers.js';
import { holdMeetings } from './meetings.js';
import { oneAtATime } from './one-at-a-time.js';
import { Owners } from './owners.js';
import { Rewinder } from './rewinder.js';
import { ShardRaiser } from './shard-raiser.js';
import { sideBySide } from './side-by-side.js';
import { type ClientPlan, SimClient, type SimClientDeps } from './sim-client.js';
import { META, SimNetwork, STORAGE } from './sim-network.js';
import { newHost, SimNode } from './sim-node.js';
import { StreamChanger } from './stream-changer.js';
import { WorkQueue } from './work-queue.js';

export interface BrokerSimulationOptions {
  readonly seed: number;
  /** The duration of the chaos phase, in simulated seconds. */
  readonly seconds: number;
  /** Values above 0 vary the packet delays, and keep the settings and fault schedule of the seed. */
  readonly timing?: number;
  /** Receives a line for each event, with its time and machine. */
  readonly story?: (line: string) => void;
  readonly serving: Serving;
}

export interface BrokerSimulationReport {
  readonly seed: number;
  /** The hash of all events, which is the same for the same seed. */
  readonly trace: number;
  /** Undefined if all invariants held. */
  readonly violation: string | undefined;
  readonly nodes: number;
  readonly simulatedMs: number;
  readonly events: number;
  readonly calls: {
    readonly published: number;
    readonly acknowledged: number;
    readonly arrived: number;
    readonly connects: number;
  };
  readonly restarts: number;
  /** The number of failovers. */
  readonly takeOvers: number;
  readonly rewinds: number;
  readonly faults: Readonly<Record<string, number>>;
}

export const PROGRAMS: Readonly<Record<Serving, BrokerProgram>> = {
  'one at a time': oneAtATime,
  together: sideBySide,
  alone: oneAtATime,
  embedded,
};

const STEP_MS = 100;
/** From this seed on, the only fault is the loss of a machine until its peers have taken over. */
const LOST_FROM_SEED = 1_001;
/** In each thousand seeds, brokers restore backlogs from index checkpoints from this seed on, and scan below it. */
const CHECKPOINTS_FROM_SEED = 500;
/** In each thousand seeds, brokers compact the log about every second from this seed on. */
const COMPACTION_FROM_SEED = 880;
/** In each five hundred seeds, the streams of active-active brokers change from this seed on. */
const STREAMS_FROM_SEED = 400;
/** These seeds have several message shards, or raise their number. */
const hasShards = (seed: number): boolean => (seed % 500 >= 350 && seed % 500 < STREAMS_FROM_SEED) || seed % 500 >= 480;
/** In these of each 200 seeds, storage sends pages with the log ends, as the journal does. */
const PAGE_SEEDS = { from: 70, to: 130 };
/** In these of each 200 seeds, session writes wait to share a transaction, as on a server. */
const GATHERING_SEEDS = { from: 72, to: 130 };
/** In these of each 200 seeds, a broker has memory for at most a few messages in flight. */
const TINY_INFLIGHT_SEEDS = { from: 150, to: 190 };

const isInRange = (seed: number, { from, to }: typeof PAGE_SEEDS): boolean => seed % 200 >= from && seed % 200 < to;
/** From this seed on, a client is rewound. The remainder of the seed selects the other variants. */
const REWINDS_FROM_SEED = 10_000;
/** In these seeds, the members of the share group subscribe at QoS 2. */
const QOS_2_GROUP_SEEDS = { from: 50_000, to: 100_000 };
/** From this seed on, the clients of active-active brokers form a work queue. Odd seeds have several message shards. */
const WORK_QUEUE_FROM_SEED = 100_000;
const DECLARED_QUEUE_FROM_SEED = 150_000;
const PARALLEL_QUEUE_FROM_SEED = 160_000;
/** From this seed on, each broker has an application's callbacks. The last three digits select the other variants. */
const APPLICATION_FROM_SEED = 200_000;
/** All clients must be served within this time after the last fault. */
const HEALING_MS = 60_000;
/** The mean packet delay during race scenarios, which varies the arrival order. */
const MEETING_SLOWNESS_MS = 3;
const MEETING_MS_MAX = 40_000;
/** Delivery is considered complete after this time without a message. */
const QUIET_MS = 6_000;

/** Resolves with the report whatever happened. Never run two at once in a process. */
export function simulateBrokers(options: BrokerSimulationOptions): Promise<BrokerSimulationReport> {
  return new BrokerSimulation(options).run();
}

class BrokerSimulation {
  readonly #options: BrokerSimulationOptions;
  readonly #prng: Prng;
  readonly #world = new SimWorld();
  readonly #network: SimNetwork;
  readonly #storage: SharedStorage;
  readonly #meta: SharedMeta;
  readonly #nodes: readonly SimNode[];
  readonly #nemesis: BrokerNemesis;
  readonly #history: History;
  readonly #clients: readonly SimClient[];
  readonly #clientDeps: SimClientDeps;
  readonly #streams: StreamChanger | undefined;
  readonly #shards: ShardRaiser | undefined;
  readonly #rewinder: Rewinder | undefined;
  readonly #workQueue: WorkQueue | undefined;
  #phase: 'chaos' | 'healing' | 'verdict' = 'chaos';
  #violation: string | undefined;

  constructor(options: BrokerSimulationOptions) {
    const { serving } = options;
    const hasApplication = options.seed >= APPLICATION_FROM_SEED;
    const seed = hasApplication ? options.seed % 1000 : options.seed;
    const checkpoints = seed % 1000 >= CHECKPOINTS_FROM_SEED;
    const batchSessionWrites = isInRange(seed, GATHERING_SEEDS);
    const engine = isInRange(seed, TINY_INFLIGHT_SEEDS) ? { inflightNodeBytesMax: (seed % 5) * 2000 } : {};
    const claims = new ClaimOracle((what) => this.#violate(what));
    const program: BrokerProgram = (life) => {
      const started: RunningBroker[] = [];
      claims.watch(life.storage, () => started);
      checkOmissions(life.storage, {
        broker: () => started.at(-1),
        violate: (what) => this.#violate(what),
        streamsChange: this.#streams !== undefined,
      });
      const application = hasApplication ? this.#newApplication(life) : undefined;
      const onStarted = (broker: RunningBroker): void => {
        started.push(broker);
        application?.onStarted(broker);
      };
      return PROGRAMS[serving]({
        ...life,
        overrides: { options: { engine }, deps: application ? { hooks: application.hooks } : {}, onStarted },
        storage: this.#storage.reclaims ? withLowSpace(life.storage) : life.storage,
        checkpoints,
        batchSessionWrites,
        streams: this.#streams,
        shards: this.#shards,
        rewinder: this.#rewinder,
        queues: this.#workQueue?.queues,
      });
    };
    this.#options = options;
    this.#prng = createPrng(options.seed);
    const setup = this.#prng.fork('setup');
    const world = this.#world;
    this.#network = new SimNetwork(world, this.#prng.fork(`network${options.timing || ''}`));
    const owners = new Owners((what) => this.#violate(what));
    const far = { world, network: this.#network, prng: this.#prng.fork('services'), owners };
    this.#storage = new SharedStorage(far, newHost(STORAGE, 1));
    this.#storage.sendsPages = isInRange(seed, PAGE_SEEDS);
    this.#storage.reclaims = seed % 1000 >= COMPACTION_FROM_SEED;
    this.#meta = new SharedMeta(far, newHost(META, 1), seed);
    const say = (who: string, text: string) => this.#say(who, text);
    const find = (process: string) => this.#nodes.find((node) => node.process === process);
    const violated = (error: unknown) => this.#violate(describe(error));
    const sockets = seed % 4 === 1 ? 'listener processes' : 'broker';
    const machines =
      serving === 'together' && seed % REWINDS_FROM_SEED >= LOST_FROM_SEED ? 'stay away' : 'come back soon';
    const common = { world, network: this.#network, storage: this.#storage, meta: this.#meta, say };
    const length = serving === 'alone' || serving === 'embedded' ? 1 : setup.between(2, 5);
    this.#nodes = Array.from({ length }, (_, i) => {
      const host = newHost(i + 1, setup.pick([1, 0.9995, 1.0005]));
      host.wallOffsetMs = setup.between(-50, 50);
      return new SimNode(host, { ...common, program, sockets, find, violated, prng: this.#prng.fork(`node ${i + 1}`) });
    });
    this.#nemesis = new BrokerNemesis({
      ...common,
      nodes: this.#nodes,
      prng: this.#prng.fork('nemesis'),
      meanMs: setup.pick([1_500, 5_000, 12_000]),
      serving,
      machines,
    });
    const hasStreams = seed >= REWINDS_FROM_SEED || (serving === 'together' && seed % 500 >= STREAMS_FROM_SEED);
    if (serving === 'together' && seed >= WORK_QUEUE_FROM_SEED) this.#workQueue = this.#newWorkQueue();
    else if (seed >= REWINDS_FROM_SEED) this.#rewinder = this.#newRewinder();
    else if (hasStreams)
      this.#streams = new StreamChanger({ world, say, nodes: this.#nodes, prng: this.#prng.fork('streams') });
    if (this.#workQueue ? seed % 2 === 1 : hasShards(seed))
      this.#shards = new ShardRaiser({ world, say, nodes: this.#nodes, prng: this.#prng.fork('shards') });
    const violate = (what: string) => this.#violate(what);
    const calmSinceMs = () => this.#nemesis.calmSinceMs;
    const willsWaitUntilMs = (atMs: number) => this.#storage.willsWaitUntilMs(atMs);
    const ordered = serving === 'together' ? 'connection' : 'publisher';
    const heardAgainMs = (atMs: number) => (serving === 'together' ? this.#nemesis.heardAgainMs(atMs) : atMs);
    const hasEnded = (process: string) => find(process) === undefined;
    const streams = { hasStreams, changesStreams: hasStreams && seed < REWINDS_FROM_SEED };
    const judging = { calmSinceMs, willsWaitUntilMs, heardAgainMs, hasEnded, ordered, ...streams } as const;
    const isRewound = (arrival: Arrival) => this.#rewinder?.arrived(arrival) === true;
    this.#history = new History({
      nowMs: () => world.nowMs,
      violate,
      isRewound,
      hasShards: hasShards(seed),
      ...judging,
    });
    this.#clientDeps = {
      world,
      network: this.#network,
      history: this.#history,
      violate,
      say,
      temper: machines === 'stay away' ? 'hasty' : 'patient',
      nodes: this.#nodes.map(({ host }) => host.id),
      processOn: (node) => this.#nodes.find(({ host }) => host.id === node)?.process ?? '',
      calmSinceMs,
      claimsMs: this.#storage.claimsMs,
    };
    const groupQoS = seed >= QOS_2_GROUP_SEEDS.from && seed < QOS_2_GROUP_SEEDS.to ? 2 : 1;
    const plans = [
      ...drawClients(setup.fork('clients'), serving, groupQoS),
      ...(this.#rewinder ? [this.#rewinder.plan] : []),
    ];
    this.#clients = this.#workQueue ? [] : plans.map((plan) => this.#client(plan));
  }

  #newApplication(life: BrokerLife): Application {
    const isActive = () => this.#phase === 'chaos';
    return new Application(life, { history: this.#history, nowMs: () => this.#world.nowMs, isActive });
  }

  #newWorkQueue(): WorkQueue {
    return new WorkQueue({
      hasRetries: this.#options.seed % 1_000 >= 500,
      kind: this.#options.seed >= DECLARED_QUEUE_FROM_SEED ? 'declared queue' : 'group',
      isParallel: this.#options.seed >= PARALLEL_QUEUE_FROM_SEED,
      world: this.#world,
      network: this.#network,
      nodes: this.#nodes.map(({ host }) => host.id),
      prng: this.#prng.fork('work queue'),
      violate: (what) => this.#violate(what),
      say: (who, text) => this.#say(who, text),
    });
  }

  #newRewinder(): Rewinder {
    return new Rewinder({
      world: this.#world,
      prng: this.#prng.fork('rewinds'),
      messageOf: (payload) => this.#history.messages.get(payload),
      hasEnded: (process) => this.#nodes.every((node) => node.process !== process),
      violate: (what) => this.#violate(what),
      say: (who, text) => this.#say(who, text),
    });
  }

  async run(): Promise<BrokerSimulationReport> {
    for (const node of this.#nodes) this.#world.schedule(0, { source: 'script', fire: () => node.start() });
    for (const client of this.#clients) client.start();
    void this.#workQueue?.start();
    await this.#pass(3_000);
    this.#nemesis.start();
    this.#streams?.start();
    this.#shards?.start();
    this.#rewinder?.start();
    await this.#pass(this.#options.seconds * 1000);
    this.#phase = 'healing';
    this.#nemesis.heal();
    this.#streams?.heal();
    this.#shards?.heal();
    this.#rewinder?.heal();
    if (this.#workQueue !== undefined) {
      await this.#checkWorkQueue(this.#workQueue);
      return this.#report();
    }
    for (const client of this.#clients) client.settle();
    await this.#settle();
    this.#phase = 'verdict';
    await this.#judge();
    if (this.#options.serving === 'together') {
      await this.#judgeLeftovers();
      await this.#checkShards();
      await this.#judgeStreams();
      if (this.#violation === undefined) await this.#meet();
    }
    return this.#report();
  }

  #client(plan: ClientPlan): SimClient {
    return new SimClient(plan, this.#clientDeps, this.#prng.fork(plan.clientId));
  }

  async #pass(forMs: number): Promise<void> {
    const untilMs = this.#world.nowMs + forMs;
    while (this.#world.nowMs < untilMs && this.#violation === undefined) {
      try {
        await this.#world.runUntil(Math.min(untilMs, this.#world.nowMs + STEP_MS));
      } catch (error) {
        this.#violate(describe(error)); // an exception in an event ends the process
      }
    }
  }

  /** Waits until all clients are served and delivery is complete. */
  async #settle(): Promise<void> {
    const untilMs = this.#nemesis.calmSinceMs + HEALING_MS;
    const owners = () => this.#clients.filter(({ isRival, isSettled }) => isRival && isSettled).length;
    const unserved = () =>
      this.#clients.filter(({ isSettled, isRival, isOpen }) => !isSettled && !(isRival && isOpen && owners() > 0));
    while (unserved().length > 0 && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs)
        this.#violate(`not served after all healed: ${unserved().map(({ plan }) => plan.clientId)}`);
      await this.#pass(500);
    }
    const isStill = () => this.#nodes.some(({ host }) => host.pausedUntilMs > this.#world.nowMs - QUIET_MS);
    for (let before = -1; (before !== this.#history.arrivals || isStill()) && this.#violation === undefined; ) {
      before = this.#history.arrivals;
      await this.#pass(QUIET_MS);
    }
    if (owners() > 0) await this.#judgeRivals();
    const doubled = this.#clients.filter(({ leftOpen }) => leftOpen > 0).map(({ plan }) => plan.clientId);
    if (doubled.length > 0) this.#violate(`an older connection of the same client id stands: ${doubled}`);
  }

  /** Waits until the client is served. Its first attempts may reach machines that are not serving. */
  async #serve(client: SimClient): Promise<void> {
    const untilMs = this.#world.nowMs + HEALING_MS;
    client.start();
    while (!client.isOpen && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs) this.#violate(`not served while nothing goes wrong: ${client.plan.clientId}`);
      await this.#pass(STEP_MS);
    }
  }

  /**
   * Checks which of the competing clients owns the exclusive filter. A client that has lost it is not notified, and
   * receives no more messages.
   */
  async #judgeRivals(): Promise<void> {
    const plan = { clientId: 'boss', expirySeconds: 0, filters: [], topics: [JOBS] };
    const boss = this.#client({ ...plan, publishMs: 100, answerMs: 1, stayMs: 1e9, awayMs: 1, receiveMaximum: 100 });
    await this.#serve(boss);
    await this.#pass(3_000);
    boss.settle();
    await this.#pass(1_000);
    const owners = this.#history.receiversOf('boss');
    if (owners.length !== 1) this.#violate(`${owners.length} clients have a filter to themselves: ${owners}`);
  }

  /** Runs the race scenarios between clients of different active brokers. */
  async #meet(): Promise<void> {
    const { violate, say, world, network, nodes } = this.#clientDeps;
    let state: 'under way' | 'over' = 'under way';
    const deps = { violate, say, world, network, nodes, prng: this.#prng.fork('meetings') };
    network.slownessMs = MEETING_SLOWNESS_MS;
    const over = () => {
      state = 'over';
    };
    holdMeetings(deps).then(over, (error: unknown) => violate(describe(error)));
    const untilMs = world.nowMs + MEETING_MS_MAX;
    while (state === 'under way' && this.#violation === undefined) {
      if (world.nowMs >= untilMs) violate('clients wait for an answer while nothing goes wrong');
      await this.#pass(STEP_MS);
    }
  }

  async #judge(): Promise<void> {
    if (this.#violation !== undefined) return;
    this.#history.judge();
    await this.#history.judgeRecords(this.#meta.memory);
    this.#rewinder?.judge();
    const nodes = this.#clientDeps.nodes;
    const places = this.#options.serving === 'together' ? nodes.map((node) => [node]) : [nodes];
    const readers = places.map((place) => this.#readerAt(place));
    for (const { client } of readers) await this.#serve(client);
    await this.#pass(5_000);
    const [first, ...others] = readers.map(({ retained }) => retained);
    if (first === undefined || this.#violation !== undefined) return;
    for (const other of others)
      if (!isDeepStrictEqual(other, first))
        this.#violate(`brokers retain different messages: ${JSON.stringify([[...first], [...other]])}`);
    this.#history.judgeRetained(first);
  }

  /** Creates a client that collects all retained messages by topic. */
  #readerAt(nodes: readonly number[]): { readonly client: SimClient; readonly retained: ReadonlyMap<string, string> } {
    const retained = new Map<string, string>();
    const clientId = `reader ${nodes}`;
    const client = new SimClient(
      {
        clientId,
        expirySeconds: 0,
        filters: [{ filter: '#', qos: 0 }],
        topics: [],
        publishMs: 0,
        answerMs: 1,
        stayMs: 1e9,
        awayMs: 1,
        receiveMaximum: 100,
      },
      { ...this.#clientDeps, nodes, history: new RetainedHistory(retained) },
      this.#prng.fork(clientId),
    );
    return { client, retained };
  }

  async #checkWorkQueue(queue: WorkQueue): Promise<void> {
    void queue.heal();
    const untilMs = this.#nemesis.calmSinceMs + HEALING_MS;
    await this.#pass(QUIET_MS);
    while (queue.pending().length > 0 && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs)
        this.#violate(`neither handled nor a dead letter: ${queue.pending().slice(0, 5)}`);
      await this.#pass(1_000);
    }
    queue.end();
  }

  async #checkShards(): Promise<void> {
    const untilMs = this.#world.nowMs + HEALING_MS;
    while (this.#shards !== undefined && this.#shards.pending().length > 0 && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs) this.#violate(`the message shards were not raised: ${this.#shards.pending()}`);
      await this.#pass(1_000);
    }
  }

  async #judgeStreams(): Promise<void> {
    if (this.#streams === undefined || this.#violation !== undefined) return;
    await this.#pass(QUIET_MS);
    let isJudged = false;
    void this.#streams
      .judge([...this.#history.messages.values()])
      .catch((error: unknown) => this.#violate(describe(error)))
      .then(() => (isJudged = true));
    while (!isJudged && this.#violation === undefined) await this.#pass(STEP_MS);
  }

  /** Checks that stopped brokers of an active-active cluster have left no state behind. */
  async #judgeLeftovers(): Promise<void> {
    const untilMs = this.#nemesis.calmSinceMs + HEALING_MS;
    while (this.#violation === undefined) {
      const leftovers = await leftoversOf(this.#meta.memory, await this.#storage.listShards());
      if (leftovers.length === 0) return;
      if (this.#world.nowMs >= untilMs) this.#violate(`left by brokers that have ended: ${leftovers}`);
      await this.#pass(1_000);
    }
  }

  #say(who: string, text: string): void {
    this.#options.story?.(`${(this.#world.nowMs / 1000).toFixed(3).padStart(8)} ${who.padEnd(8)} ${text}`);
  }

  #violate(what: string): void {
    if (this.#violation === undefined) this.#say('VERDICT', what);
    this.#violation ??= `${what} (${this.#phase}, ${Math.round(this.#world.nowMs)} ms)`;
  }

  #report(): BrokerSimulationReport {
    const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0);
    return {
      seed: this.#options.seed,
      trace: this.#world.trace,
      violation: this.#violation,
      nodes: this.#nodes.length,
      simulatedMs: this.#world.nowMs,
      events: this.#world.events,
      calls: {
        published: this.#history.messages.size,
        acknowledged: (this.#workQueue ?? this.#history).acknowledged,
        arrived: this.#history.arrivals,
        connects: sum(this.#clients.map(({ connects }) => connects)),
      },
      restarts: sum(this.#nodes.map(({ restarts }) => restarts)),
      takeOvers: this.#storage.claimsMs.length,
      rewinds: this.#rewinder?.count ?? 0,
      faults: Object.fromEntries(this.#nemesis.counts),
    };
  }
}

/** Records retained messages without checking them. */
class RetainedHistory extends History {
  readonly #retained: Map<string, string>;

  constructor(retained: Map<string, string>) {
    const zero = () => 0;
    super({
      nowMs: zero,
      calmSinceMs: zero,
      heardAgainMs: zero,
      hasEnded: () => false,
      willsWaitUntilMs: zero,
      violate: () => {},
      ordered: 'publisher',
    });
    this.#retained = retained;
  }

  override arrived({ topic, payload, retain }: Parameters<History['arrived']>[0]): void {
    if (retain) this.#retained.set(topic, payload);
  }
}

export function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const stack = error.stack?.split('\n').slice(1, 5).join(' <').replace(/\s+/g, ' ') ?? '';
  return `${error.name}: ${error.message}${stack}`;
}
