// The machines of the ledger and of the order checks as whole nodes. Settings go through the nodes' files and `reload`,
// and backups through their commands. The checks reach each broker through startBroker().

import type { BrokerOptions } from '@robustmq/mqtt-broker';
import type { RunningBroker, StartBrokerDeps } from '@robustmq/mqtt-broker/internal';
import { type Deletion, DeletionStore } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { ClaimOracle } from '../brokers/claim-oracle.js';
import { SLOWNESS_MS } from '../brokers/sim-network.js';
import { RESTART_MS } from '../brokers/sim-node.js';
import {
  type Backups,
  type BrokerMachine,
  Deployment,
  type DeploymentDeps,
  type Process,
} from '../ledger/deployment.js';
import type { Cluster } from './cluster.js';
import { type ClusterNode, DATA_PATH } from './cluster-node.js';
import type { End, Fault } from './fault.js';
import { FAULTS, type FaultName } from './faults.js';
import type { Nemesis } from './nemesis.js';
import { BACKUP_PATH } from './operator.js';
import { filesIn } from './runtime/file-system.js';
import type { SimProcess } from './runtime/machine.js';

export type StartBroker = (options: BrokerOptions, deps: StartBrokerDeps) => Promise<RunningBroker>;

const FAULT_NAMES: readonly FaultName[] = [
  'crash',
  'power cut',
  'pause',
  'hung disk',
  'slow disk',
  'isolation',
  'slow network',
];

interface Pace {
  /** What the first faults are drawn from. */
  readonly names: readonly (readonly FaultName[])[];
  readonly pauseMs: readonly [number, number];
  readonly durationsMs: readonly number[];
}

const PACES: Readonly<Record<'usual' | 'often', Pace>> = {
  usual: { names: [], pauseMs: [2_000, 25_000], durationsMs: [300, 3_000, 12_000] },
  often: { names: [['isolation'], ['crash', 'power cut']], pauseMs: [0, 1_000], durationsMs: [300, 3_000] },
};

export class ClusterDeployment extends Deployment {
  readonly brokers: readonly BrokerMachine[];
  readonly backups: Backups = {
    create: async () => (await this.#cluster.node(1).command(`backups add --to ${BACKUP_PATH}`)).exit === 0,
    heldAfterRetention: () => this.#heldAfterRetention(),
    restore: () => this.#restore(),
  };
  readonly wrongClocksMax = 1;
  protected claims: ClaimOracle;
  /** Includes the failover of a silent machine. */
  protected readonly retriedMs = 15_000;
  readonly #cluster: Cluster;
  readonly #nemesis: Nemesis;
  /** What switches the machines on again. */
  #starts: (() => void)[] = [];
  #faults: { end?: End } | undefined;
  #instances = 0;

  constructor(deps: DeploymentDeps, cluster: Cluster, nemesis: Nemesis) {
    super(deps);
    this.#cluster = cluster;
    this.#nemesis = nemesis;
    this.claims = new ClaimOracle(deps.run.violate);
    this.brokers = cluster.with('broker').map((node) => this.#machineOf(node));
    cluster.activeFaults = Number.POSITIVE_INFINITY; // the operator stops nodes without asking whether that is safe
    this.setClocks();
  }

  startFaults(pace?: 'often'): void {
    if (this.deps.run.features.has('faults')) this.#injectFaults(pace).catch(this.deps.run.violate);
  }

  stopFaults(): void {
    this.#faults?.end?.();
    this.#faults = undefined;
  }

  partition({ host }: BrokerMachine): void {
    const { nodes, run } = this.#cluster;
    const node = nodes.find(({ machine }) => machine.address === host.id);
    if (node === undefined) return;
    const ms = this.deps.prng.pick(PACES.usual.durationsMs);
    const isolate = async () => {
      const end = await (FAULTS.isolation as Fault).begin(this.#nemesis.siteOf('isolation', node, ms));
      await run.pause(ms);
      end?.();
    };
    this.impairUntil(run.nowMs + ms);
    isolate().catch(this.deps.run.violate);
  }

  switchOn(): void {
    this.#writeSettings();
    for (const start of this.#starts.splice(0)) start();
    for (const node of this.#cluster.nodes) node.start();
    if (this.#cluster.nodes.length > 1) this.impairUntil(this.deps.run.world.nowMs);
  }

  async switchOff(how: 'shutdown' | 'power'): Promise<void> {
    const { nodes, run } = this.#cluster;
    this.stopFaults();
    const brokers = this.#cluster.with('broker');
    // The last of several identical nodes has no quorum for its shutdown.
    if (brokers.length > 1 && brokers.length === nodes.length) this.impairUntil(run.nowMs);
    for (const group of how === 'shutdown' ? [brokers, this.#cluster.othersThan(...brokers)] : []) {
      this.#starts.push(...group.map((node) => node.hold('SIGTERM')));
      await Promise.all(group.map(({ server }) => server?.exited));
    }
    this.#starts.push(...nodes.map((node) => node.hold('power cut')));
    await run.pause(RESTART_MS); // requests that were in flight
  }

  skip(ms: number): void {
    this.calendarOffsetMs += ms;
    for (const { machine } of this.#cluster.nodes) machine.skip(ms);
    if (this.processes.size > 0) this.impairUntil(this.deps.run.world.nowMs); // calls in flight time out
  }

  delayFeeds(ms: number): void {
    this.deps.run.network.slownessMs = SLOWNESS_MS + ms / 10;
  }

  async reload(): Promise<void> {
    this.#writeSettings();
    for (const node of this.#cluster.with('broker')) {
      const { server } = node;
      while (server?.isRunning && (await node.command('reload --yes', { isQuiet: true })).exit !== 0)
        await this.deps.run.pause(2 * RESTART_MS);
    }
  }

  async deletions(): Promise<readonly Deletion[]> {
    let deletions: readonly Deletion[] = [];
    await this.command(async (_, { meta }) => {
      deletions = await new DeletionStore(meta).list('all');
    });
    return deletions;
  }

  files(): Iterable<readonly [string, Buffer]> {
    return this.#cluster.nodes.flatMap(({ name, machine }) =>
      filesIn(machine.disk.find(DATA_PATH)).map((file) => [name, file.read()] as const),
    );
  }

  #writeSettings(): void {
    this.#cluster.shared = { ...this.#cluster.shared, ...this.settings.file };
    const isOutdated = (key: string) => key.startsWith('streams.') && !(key in this.settings.file);
    this.#cluster.shared = Object.fromEntries(Object.entries(this.#cluster.shared).filter(([key]) => !isOutdated(key)));
  }

  protected override setClocks(): void {
    for (const { machine } of this.#cluster.nodes) machine.wallOffsetMs = this.wallOffsetOf(machine.address);
  }

  #machineOf(node: ClusterNode): BrokerMachine {
    const { run } = this.#cluster;
    // Its peers depend on the journal and the metadata of an identical node.
    const impair = () => node.has('journal') && this.brokers.length > 1 && this.impairUntil(run.nowMs);
    const machine: BrokerMachine = {
      host: { id: node.machine.address },
      stop() {
        run.tell(node.name, 'restarts');
        impair();
        node.restart('SIGTERM');
      },
      end(how, downMs) {
        run.tell(node.name, how === 'power' ? 'loses its power' : 'is killed');
        impair();
        void run.pause(downMs).then(node.hold(how === 'power' ? 'power cut' : 'SIGKILL'));
      },
    };
    node.globals = (server) => ({ wrapStartBroker: (start: StartBroker) => this.#observing(start, server(), machine) });
    return machine;
  }

  #observing(start: StartBroker, server: SimProcess, node: BrokerMachine): StartBroker {
    let isStopping = false;
    server.events.on('SIGTERM', () => (isStopping = true));
    return async (options, deps) => {
      const unlessEnded = (fire: () => void) => () => process.hasEnded || fire();
      const clock: Clock = {
        ...deps.clock,
        setTimer: (delayMs, fire) => deps.clock.setTimer(delayMs, unlessEnded(fire)),
        setImmediate: (fire) => deps.clock.setImmediate(unlessEnded(fire)),
      };
      const name = `${server.machine.name}/${++this.#instances}`;
      const process: Process = { name, node, clock, meta: deps.meta, hasEnded: false };
      const end = (isKilled: boolean) => process.hasEnded || this.onEnded(process, { isKilled });
      const onClosed = async () => {
        end(!isStopping || Reflect.get(deps.logger ?? {}, 'level') === 'silent' || this.isImpaired);
        await deps.onClosed?.();
      };
      this.processes.add(process);
      server.cleanups.add(() => end(true));
      const starting = start(options, { ...deps, ...this.observe(process, deps.storage), onClosed });
      starting.then(
        (broker) => process.hasEnded || this.onStarted(process, broker),
        () => end(true),
      );
      return await starting;
    };
  }

  async #injectFaults(pace?: 'often'): Promise<void> {
    const { nodes, run } = this.#cluster;
    const { prng } = this.deps;
    const faults: { end?: End } = {};
    this.#faults = faults;
    const { names, pauseMs, durationsMs } = PACES[pace ?? 'usual'];
    for (let turn = 0; ; turn++) {
      await run.pause(prng.between(...pauseMs));
      if (this.#faults !== faults) return;
      const [name, node, ms] = [prng.pick(names[turn] ?? FAULT_NAMES), prng.pick(nodes), prng.pick(durationsMs)];
      run.tell(node.name, `${name} for ${ms / 1000} s`);
      run.faults[name] = (run.faults[name] ?? 0) + 1;
      this.impairUntil(run.nowMs + ms);
      faults.end = await (FAULTS[name] as Fault).begin(this.#nemesis.siteOf(name, node, ms));
      await run.pause(ms);
      if (this.#faults === faults) faults.end?.();
      faults.end = undefined;
    }
  }

  async #heldAfterRetention(): Promise<Map<string, number>> {
    const held = new Map<string, number>();
    await this.command(async (_, { meta }) => {
      for (const { value } of (await meta.range({ prefix: 'mqtt/default/retention/' })).kvs)
        for (const { queue, from, to, isHeld } of JSON.parse(value.toString()))
          if (isHeld) held.set(queue, (held.get(queue) ?? 0) + to - from);
    });
    return held;
  }

  async #restore(): Promise<void> {
    for (const { machine } of this.#cluster.nodes) machine.disk.put(DATA_PATH, undefined);
    this.claims = new ClaimOracle(this.deps.run.violate);
    const { exit, text } = await this.#cluster.node(1).command(`restore --from ${BACKUP_PATH} --take-over`);
    if (exit !== 0) throw new Error(`the restore fails: ${text}`);
    this.#cluster.node(1).machine.disk.put(BACKUP_PATH, undefined); // the next backup is of another cluster
  }
}
