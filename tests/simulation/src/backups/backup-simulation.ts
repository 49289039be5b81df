// A backup of brokers under chaos, and its restore. One seed decides everything.
//
//   chaos     clients publish, subscribe and reconnect while brokers fail
//   backup    some clients go offline; the backup runs slowly while everything else continues
//   disaster  a little later, all machines and their data are lost
//   restore   new machines start on the restored data, and all clients resume
//   verdict   what the clients have seen is checked (backup-history.ts)

import { SimWorld } from '@robustmq/meta-raft/testing';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { BrokerNemesis } from '../brokers/broker-nemesis.js';
import type { BrokerSimulationOptions, BrokerSimulationReport } from '../brokers/broker-simulation.js';
import { drawClients } from '../brokers/draw-clients.js';
import { SharedMeta } from '../brokers/far-meta.js';
import { SharedStorage } from '../brokers/far-storage.js';
import { oneAtATime } from '../brokers/one-at-a-time.js';
import { Owners } from '../brokers/owners.js';
import { sideBySide } from '../brokers/side-by-side.js';
import { type ClientPlan, SimClient } from '../brokers/sim-client.js';
import { META, SimNetwork, STORAGE } from '../brokers/sim-network.js';
import { newHost, SimNode } from '../brokers/sim-node.js';
import { BackupHistory, type Timeline } from './backup-history.js';
import { SimBackup, type Stores } from './sim-backup.js';

type Options = Omit<BrokerSimulationOptions, 'serving'>;

export interface BackupSimulationReport
  extends Pick<BrokerSimulationReport, 'seed' | 'trace' | 'violation' | 'faults'> {
  readonly simulatedMs: number;
  readonly calls: SimBackup['counts'] & {
    readonly acknowledged: number;
    readonly acknowledgedDuringBackup: number;
    readonly arrivedAfterRestore: number;
  };
}

interface Cluster extends Stores {
  readonly nodes: readonly SimNode[];
  readonly nemesis: BrokerNemesis;
}

const STEP_MS = 100;
/** Limit on each wait: for the backup, for a restored cluster to serve, for the clients to settle. */
const WAIT_MS_MAX = 300_000;
/** Longer than the longest delay of a message. */
const QUIET_MS = 6_000;
const NEVER = Number.POSITIVE_INFINITY;
const DAY_SECONDS = 86_400;
const BACKUP_HOST = 9;

/** Resolves with the report whatever happened. Never run two at once in a process. */
export function simulateBackup(options: Options): Promise<BackupSimulationReport> {
  return new BackupSimulation(options).run();
}

class BackupSimulation {
  readonly #options: Options;
  readonly #prng: Prng;
  readonly #world = new SimWorld();
  readonly #network: SimNetwork;
  readonly #timeline: Timeline = {
    beganMs: NEVER,
    endedMs: NEVER,
    restoredMs: NEVER,
  };
  readonly #offline = new Set<string>();
  readonly #clients: readonly SimClient[];
  readonly #history: BackupHistory;
  readonly #backup: SimBackup;
  /** The machines that clients connect to. */
  readonly #addresses: number[] = [];
  readonly #first: Cluster;
  #cluster: Cluster;
  #arrivalsAtRestore = 0;
  #violation: string | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#prng = createPrng(options.seed);
    const world = this.#world;
    const violate = (what: string) => this.#violate(what);
    const nowMs = () => world.nowMs;
    this.#network = new SimNetwork(world, this.#prng.fork(`network${options.timing || ''}`));
    this.#history = new BackupHistory({ nowMs, violate, timeline: this.#timeline, offline: this.#offline });
    this.#clients = this.#plans(this.#prng.fork('plans')).map((plan) => this.#client(plan));
    this.#first = this.#cluster = this.#newCluster(1);
    const say = (text: string) => this.#say('backup', text);
    const deps = { world, say, timeline: this.#timeline, prng: this.#prng.fork('backup'), host: newHost(BACKUP_HOST) };
    this.#backup = new SimBackup(this.#first, deps);
  }

  async run(): Promise<BackupSimulationReport> {
    const prng = this.#prng.fork('script');
    const { seconds } = this.#options;
    const clients = this.#clients;
    const [early, late] = [clients.slice(0, -2), clients.slice(-2)];
    this.#start();
    for (const client of early) client.start();
    await this.#pass(3_000);
    this.#first.nemesis.start();
    await this.#pass(prng.next() * seconds * 1000);

    // An offline subscriber prevents trimming, so every other seed has none.
    const offlineChance = prng.pick([0, 0.4]);
    for (const client of early.filter(() => prng.chance(offlineChance))) {
      client.suspend();
      this.#offline.add(client.plan.clientId);
    }
    await this.#pass(prng.next() * STEP_MS);
    for (const client of late) client.start();
    await this.#backUp();
    await this.#pass(prng.pick([0, 500, 3_000]) * prng.next());

    for (const client of clients) client.suspend();
    await this.#restore();
    await this.#resume(clients);
    return this.#report();
  }

  /** The last two clients create their sessions during the backup. */
  #plans(prng: Prng): ClientPlan[] {
    const drawn = drawClients(prng.fork('clients'), 'alone').filter(
      ({ expirySeconds }) => expirySeconds === DAY_SECONDS,
    );
    const like = (model: string, more: Partial<ClientPlan>) =>
      drawn.filter(({ clientId }) => clientId === model).map((plan) => ({ ...plan, ...more }));
    return [
      ...drawn,
      ...like('all', { clientId: 'slow', answerMs: 50, receiveMaximum: 100 }),
      ...like('all', { clientId: 'late' }),
      ...like('pub0', { clientId: 'latepub', topics: ['t/latepub/a', 'later/latepub'] }),
    ];
  }

  #client(plan: ClientPlan): SimClient {
    const history = this.#history;
    // A session that is newer than the backup may be missing after the restore.
    const violate = (what: string) => history.isBackedUp(plan.clientId) && this.#violate(what);
    const deps = {
      world: this.#world,
      network: this.#network,
      history,
      nodes: this.#addresses,
      violate,
      processOn: String,
      calmSinceMs: () => 0,
      claimsMs: [],
      temper: 'patient' as const,
      say: (who: string, text: string) => this.#say(who, text),
    };
    return new SimClient(plan, deps, this.#prng.fork(plan.clientId));
  }

  /** Two of three seeds run several active brokers, the others one active broker. */
  #newCluster(firstId: number): Cluster {
    const { seed } = this.#options;
    const [world, network, prng] = [this.#world, this.#network, this.#prng.fork(`cluster ${firstId}`)];
    const serving = seed % 3 === 0 ? 'alone' : 'together';
    const far = { world, network, prng: prng.fork('services'), owners: new Owners((what) => this.#violate(what)) };
    const storage = new SharedStorage(far, newHost(STORAGE));
    const meta = new SharedMeta(far, newHost(META), seed + firstId);
    const common = { world, network, storage, meta, say: (who: string, text: string) => this.#say(who, text) };
    const nodes: SimNode[] = Array.from(
      { length: serving === 'alone' ? 1 : prng.between(firstId === 1 ? 2 : 1, 3) },
      (_, i) =>
        new SimNode(newHost(firstId + i), {
          ...common,
          prng: prng.fork(`node ${i}`),
          sockets: 'broker',
          program: serving === 'alone' ? oneAtATime : sideBySide,
          find: (process) => nodes.find((node) => node.process === process),
          violated: (error) => this.#violate(errorMessage(error)),
        }),
    );
    const chaos = { prng: prng.fork('nemesis'), meanMs: prng.pick([1_500, 5_000, 12_000]) };
    const nemesis = new BrokerNemesis({ ...common, ...chaos, nodes, serving, machines: 'come back soon' });
    return { storage, meta, nodes, nemesis };
  }

  #start(): void {
    const { nodes } = this.#cluster;
    this.#addresses.splice(0, NEVER, ...nodes.map(({ host }) => host.id));
    for (const node of nodes) this.#world.schedule(0, { source: 'script', fire: () => node.start() });
  }

  /** Repeats the backup until one succeeds. */
  async #backUp(): Promise<void> {
    const attempt = (): Promise<void> => {
      this.#timeline.beganMs = this.#world.nowMs;
      return this.#backup.create().then((outcome) => {
        if (outcome === 'failed') return attempt();
        this.#timeline.endedMs = this.#world.nowMs;
        return undefined;
      });
    };
    attempt().catch((error: unknown) => this.#violate(errorMessage(error)));
    await this.#until('the backup ends', () => this.#timeline.endedMs < NEVER);
  }

  async #restore(): Promise<void> {
    if (this.#violation !== undefined) return;
    this.#first.nemesis.heal();
    for (const node of this.#first.nodes) node.end('power', DAY_SECONDS * 1000);
    this.#cluster = this.#newCluster(11);
    await this.#backup.restore(this.#cluster).catch((error: unknown) => this.#violate(errorMessage(error)));
    this.#timeline.restoredMs = this.#world.nowMs;
    this.#start();
    const reader = this.#client({
      clientId: 'reader',
      expirySeconds: 0,
      filters: [{ filter: '#', qos: 0 }],
      topics: [],
      publishMs: 0,
      answerMs: 1,
      stayMs: 1e9,
      awayMs: 1,
      receiveMaximum: 100,
    });
    reader.start();
    await this.#until('the restored cluster serves', () => reader.isSettled);
    await this.#pass(1_000);
    reader.suspend();
    this.#history.judgeRetainedOf('reader');
    this.#arrivalsAtRestore = this.#history.arrivals;
  }

  async #resume(clients: readonly SimClient[]): Promise<void> {
    for (const client of clients) {
      // The backup cannot know the handshakes that began after it, so the restored broker never releases their ids.
      if (!this.#offline.has(client.plan.clientId)) client.forgetUnreleased();
      client.resume();
    }
    const { nemesis } = this.#cluster;
    nemesis.start();
    await this.#pass(this.#options.seconds * 500);
    nemesis.heal();
    for (const client of clients) client.settle();
    const isSettled = () => this.#world.nowMs > nemesis.calmSinceMs && clients.every((client) => client.isSettled);
    await this.#until('all clients are served', isSettled);
    for (let before = -1; before !== this.#history.arrivals && this.#violation === undefined; ) {
      before = this.#history.arrivals;
      await this.#pass(QUIET_MS);
    }
    this.#history.judge();
    await this.#history.judgeRecords(this.#cluster.meta.memory);
  }

  async #until(what: string, holds: () => boolean): Promise<void> {
    const untilMs = this.#world.nowMs + WAIT_MS_MAX;
    while (!holds() && this.#violation === undefined) {
      if (this.#world.nowMs >= untilMs) this.#violate(`timed out waiting until ${what}`);
      await this.#pass(STEP_MS);
    }
  }

  async #pass(forMs: number): Promise<void> {
    if (this.#violation !== undefined) return;
    await this.#world.runUntil(this.#world.nowMs + forMs).catch((error: unknown) => this.#violate(errorMessage(error)));
  }

  #say(who: string, text: string): void {
    this.#options.story?.(`${(this.#world.nowMs / 1000).toFixed(3).padStart(8)} ${who.padEnd(8)} ${text}`);
  }

  #violate(what: string): void {
    if (this.#violation === undefined) this.#say('VERDICT', what);
    this.#violation ??= `${what} (${Math.round(this.#world.nowMs)} ms)`;
  }

  #report(): BackupSimulationReport {
    const { beganMs, endedMs } = this.#timeline;
    const { messages, acknowledged, arrivals } = this.#history;
    const during = [...messages.values()].filter(({ ackedMs = 0 }) => beganMs < ackedMs && ackedMs < endedMs);
    return {
      seed: this.#options.seed,
      trace: this.#world.trace,
      violation: this.#violation,
      simulatedMs: this.#world.nowMs,
      faults: Object.fromEntries(this.#first.nemesis.counts),
      calls: {
        ...this.#backup.counts,
        acknowledged,
        acknowledgedDuringBackup: during.length,
        arrivedAfterRestore: arrivals - this.#arrivalsAtRestore,
      },
    };
  }
}
