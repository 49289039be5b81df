// A randomized fault simulation of the whole metadata service. Several nodes run in one thread, and one seed determines
// everything.
//
//   chaos    clients run while faults are injected; the oracle checks invariants (cluster-oracle.ts)
//   healing  faults stop; a leader must be elected, members must converge, and calls must settle
//   verdict  the clients' history must be linearizable, with no lost or duplicate writes and no gaps in watches

import { AssertionFailure, assert } from '@robustmq/stdx/assert';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { SimDiskFault } from '@robustmq/wal/testing';
import type { KeyValue } from '../../client/meta-client-interface.js';
import { isJoint, isMember, NO_MEMBERSHIP } from '../../core/membership.js';
import type { Message, NodeId } from '../../core/types.js';
import { type GroupId, type GroupName, groupNameOf } from '../../driver/group-id.js';
import { MetaError } from '../../errors.js';
import { ClusterOracle } from './cluster-oracle.js';
import { agree, leaderOf } from './convergence.js';
import { describe, describeCluster, judge } from './final-checks.js';
import { Nemesis } from './nemesis.js';
import { randomGroups, randomSettings } from './random-settings.js';
import { SimBackgroundWrites } from './sim-background-writes.js';
import { KEY_PREFIX, SimClients } from './sim-clients.js';
import { type SimHost, SimWorld } from './sim-event-loop.js';
import { SimNetwork } from './sim-network.js';
import { type NodeSettings, SimNode } from './sim-node.js';
import { SimTransactions } from './sim-transactions.js';
import type { MetaSimulationOptions, MetaSimulationReport } from './simulation-report.js';

const STEP_MS = 250;
const STEPS_BETWEEN_COMPARISONS = 8;
const HEALING_MS = 40_000;
/** The time for a call with all its retries, plus the check interval. */
const CALL_SETTLES_MS = 20_000;
/** The time for the final read, after healing. */
const READ_MS = 3_000;
/** The thousand seeds from each of these run one scenario instead of random faults. */
const ISOLATED_LEADERS_SEED = 50_000;
const FAILED_TRANSFERS_SEED = 51_000;
/** From this seed on, one voter loses data, except in every fifth seed. */
const DATA_LOSS_SEED = 2_000_000;

/** Always resolves with a report. Run only one simulation at a time per process. */
export function simulateMeta(options: MetaSimulationOptions): Promise<MetaSimulationReport> {
  return new MetaSimulation(options).run();
}

class MetaSimulation {
  readonly #options: MetaSimulationOptions;
  readonly #prng: Prng;
  readonly #world = new SimWorld();
  readonly #hosts = new Map<NodeId, SimHost>();
  readonly #nodes: SimNode[] = [];
  readonly #network: SimNetwork;
  readonly #settings: NodeSettings;
  readonly #oracles: ReadonlyMap<GroupName, ClusterOracle>;
  readonly #background: SimBackgroundWrites;
  readonly #transactions: SimTransactions;
  readonly #nemesis: Nemesis;
  readonly #clients: SimClients;
  #phase: 'chaos' | 'healing' = 'chaos';
  #violation: { readonly error: unknown; readonly phase: string; readonly atMs: number } | undefined;
  /** The node that has lost data. */
  #excused: NodeId | undefined;
  #unjudged = 0;
  #steps = 0;
  #snapshots = 0;
  #restarts = 0;
  #turnedAway = 0;
  #damageFound = 0;
  #shortMs = 0;

  constructor(options: MetaSimulationOptions) {
    this.#options = options;
    this.#prng = createPrng(options.seed);
    const setup = this.#prng.fork('setup');
    const skew = setup.chance(0.5) ? 0.05 : 0;
    const ids = Array.from({ length: setup.pick([3, 3, 4, 5, 5]) }, (_, i) => i + 1);
    const settings = {
      ...randomSettings(setup, ids, options.seed),
      ...randomGroups(this.#prng.fork('groups')),
      storesPositions: options.seed >= DATA_LOSS_SEED,
    };
    this.#settings = settings;
    for (const id of ids) {
      const rate = 1 + (setup.next() * 2 - 1) * skew;
      this.#hosts.set(id, { id, rate, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 });
    }
    const electionMs = settings.tickMs * settings.core.electionTicks;
    this.#oracles = new Map(settings.groups.map((name) => [name, new ClusterOracle(2 * electionMs + 500)]));
    const world = this.#world;
    this.#network = new SimNetwork({
      world,
      prng: this.#prng.fork(`network${options.timing || ''}`),
      hosts: this.#hosts,
      sent: (from, { group, message }) => this.#sent(from, group, message),
    });
    for (const host of this.#hosts.values()) this.#nodes.push(this.#node(host, settings));
    const common = { world, nodes: this.#nodes };
    const meanMs = setup.pick([700, 2000, 5000]);
    const { founders } = settings;
    const nemesis = { ...common, prng: this.#prng.fork('nemesis'), network: this.#network, founders, meanMs };
    this.#nemesis = new Nemesis(nemesis);
    this.#background = new SimBackgroundWrites({
      ...common,
      prng: this.#prng.fork('background'),
      groups: settings.groups.filter((name) => name !== settings.judged),
    });
    this.#transactions = new SimTransactions({
      ...common,
      prng: this.#prng.fork('transactions'),
      violated: (error) => this.#violate(error),
    });
    this.#clients = new SimClients({
      ...common,
      prng: this.#prng.fork('clients'),
      clients: setup.between(2, 6),
      keys: setup.between(2, 10),
      pauseMs: setup.pick([50, 200, 400]),
      fastestRate: 1 + skew,
      isMember: ({ id }) => isMember(this.#leader()?.running?.raft.status.membership ?? NO_MEMBERSHIP, id),
      violated: (error) => this.#violate(error),
    });
  }

  async run(): Promise<MetaSimulationReport> {
    for (const node of this.#nodes) this.#world.schedule(0, { source: 'script', fire: () => node.start() });
    const firstSeed = this.#options.seed - (this.#options.seed % 1000);
    if (firstSeed === ISOLATED_LEADERS_SEED) this.#nemesis.isolateLeaders(this.#settings.judged);
    else if (firstSeed === FAILED_TRANSFERS_SEED) this.#nemesis.failTransfers();
    else if (firstSeed >= DATA_LOSS_SEED && this.#options.seed % 5 !== 0)
      this.#nemesis.loseData((node) => this.#excuse(node)).catch((error: unknown) => this.#violate(error));
    else this.#nemesis.start();
    this.#clients.start();
    this.#background.start();
    this.#transactions.start();
    await this.#pass(this.#options.seconds * 1000);
    this.#heal();
    await this.#converge();
    const atTheEnd = await this.#readEverything();
    if (atTheEnd && this.#violation === undefined) this.#guard(() => this.#verify(atTheEnd));
    return this.#report();
  }

  #node(host: SimHost, settings: NodeSettings): SimNode {
    const { id } = host;
    return new SimNode(host, {
      world: this.#world,
      network: this.#network,
      prng: this.#prng.fork(`node ${id}`),
      settings,
      peer: (node) => this.#nodes[node - 1],
      booted: (_node, { groups }) =>
        this.#guard(() => {
          for (const [name, { raft }] of groups) this.#oracleOf(name).observeBoot(id, raft);
        }),
      applied: (_node, results) => this.#clients.applied(results),
      failed: (node, error) => this.#failed(node, error),
    });
  }

  #excuse(node: NodeId): void {
    this.#excused = node;
    for (const oracle of this.#oracles.values()) oracle.excuse(node);
  }

  #sent(from: NodeId, group: GroupId, message: Message): void {
    this.#world.note(from, message.to, message.term, message.type.length);
    if (message.type === 'install-snapshot') this.#snapshots++;
    // A paused process notices a disk stall only after it resumes.
    const node = this.#nodes[from - 1];
    const since = Math.max(node?.syncingSinceMs ?? this.#world.nowMs, node?.host.pausedUntilMs ?? 0);
    this.#guard(() => {
      assert(from === message.from && from !== message.to, 'a message is from who sends it, to somebody else');
      this.#oracleOf(nameOf(group)).observeSent(from, message, this.#world.nowMs - since);
    });
    // A sent message implies a state change, so check the sender.
    this.#check(from);
  }

  /** Handles a node failure. After a disk fault the process is restarted. Any unexpected failure is a violation. */
  #failed(node: SimNode, error: unknown): void {
    if (node.id === this.#nemesis.lost && isRejectedNode(error)) {
      this.#turnedAway++;
      return;
    }
    if (node.id === this.#nemesis.lost && isDamage(error)) {
      this.#damageFound++;
      return;
    }
    if (!isDiskFault(error)) {
      this.#violate(error);
      return;
    }
    this.#restarts++;
    node.crash('process');
    const { life } = node.host;
    this.#world.schedule(500, {
      source: 'script',
      fire: () => {
        if (node.host.life === life) node.start();
      },
    });
  }

  async #pass(forMs: number): Promise<void> {
    const untilMs = this.#world.nowMs + forMs;
    while (this.#world.nowMs < untilMs && this.#violation === undefined) {
      await this.#world.runUntil(Math.min(untilMs, this.#world.nowMs + STEP_MS));
      for (const { id } of this.#nodes) this.#check(id);
      if (this.#leader()?.running?.group.space === 'short') this.#shortMs += STEP_MS;
      if (++this.#steps % STEPS_BETWEEN_COMPARISONS === 0) this.#guard(() => this.#checkLogs());
      const stuckCall = this.#clients.stuckCall(CALL_SETTLES_MS);
      if (stuckCall) this.#violate(new AssertionFailure(`a call on node ${stuckCall.node.id} never settles`));
    }
  }

  #heal(): void {
    this.#phase = 'healing';
    this.#nemesis.heal();
    for (const node of this.#nodes) {
      // Restart nodes that are still down or recovering.
      if (node.running) continue;
      node.crash('process');
      node.start();
    }
  }

  async #converge(): Promise<void> {
    await this.#pass(5_000);
    this.#clients.stop();
    this.#background.stop();
    this.#transactions.stop();
    const untilMs = this.#world.nowMs + HEALING_MS;
    while (this.#world.nowMs < untilMs && this.#violation === undefined) {
      await this.#pass(1000);
      this.#finishMembership();
      if (this.#agrees()) {
        // Wait long enough for all calls to settle and all leases to expire.
        if (this.#world.nowMs >= untilMs - HEALING_MS + CALL_SETTLES_MS + 1000) return;
      }
    }
    if (this.#violation === undefined)
      this.#violate(new AssertionFailure(`all heals and nothing works again: ${describeCluster(this.#nodes)}`));
  }

  /** Completes a joint configuration and removes a lost node, as an operator would. */
  #finishMembership(): void {
    const { lost } = this.#nemesis;
    const leading = this.#leader('metadata')?.running;
    const group = leading?.groups.get('metadata')?.group;
    if (!leading || !group) return;
    const { membership } = group.status();
    if (isJoint(membership)) group.changeMembership({ kind: 'leave' }, { timeoutMs: 3_000 }).catch(() => {});
    else if (lost !== undefined && isMember(membership, lost) && !this.#nodes[lost - 1]?.running)
      leading.alignment.change([{ change: 'retire', node: lost }], 3_000).catch(() => {});
  }

  #agrees(): boolean {
    return agree({ nodes: this.#nodes, groups: this.#settings.groups, lost: this.#nemesis.lost });
  }

  #leader(name: GroupName = this.#settings.judged): SimNode | undefined {
    return leaderOf(this.#nodes, name);
  }

  #checkLogs(): void {
    for (const [name, oracle] of this.#oracles) oracle.checkLogs(this.#nodes.map((node) => inGroup(node, name)));
  }

  #oracleOf(name: GroupName): ClusterOracle {
    const oracle = this.#oracles.get(name);
    assert(oracle, 'every group has its oracle');
    return oracle;
  }

  async #readEverything(): Promise<readonly KeyValue[] | undefined> {
    if (this.#violation !== undefined) return undefined;
    let kvs: readonly KeyValue[] | undefined;
    const read = this.#leader()?.running?.client.range({ prefix: KEY_PREFIX });
    read?.then(
      (result) => {
        kvs = result.kvs;
      },
      (error: unknown) => this.#violate(error),
    );
    await this.#pass(READ_MS);
    if (!kvs) this.#violate(new AssertionFailure('a read does not settle although nothing is wrong any more'));
    return kvs;
  }

  #verify(atTheEnd: readonly KeyValue[]): void {
    const machine = this.#leader()?.running?.machine;
    assert(machine, 'a cluster that works has a leader');
    const leasesEndByMs = this.#world.nowMs - CALL_SETTLES_MS;
    const { faults, isJudged } = judge({ clients: this.#clients, machine, atTheEnd, leasesEndByMs });
    if (!isJudged) this.#unjudged++;
    assert(faults.length === 0, faults.slice(0, 3).join('; '));
  }

  #check(id: NodeId): void {
    const node = this.#nodes[id - 1];
    if (!node) return;
    this.#guard(() => {
      for (const [name, oracle] of this.#oracles) oracle.check(inGroup(node, name));
      for (const { group } of id === this.#excused ? [] : (node.running?.groups.values() ?? []))
        assert(!group.integrity.isIncomplete, `node ${id} has lost nothing, and counts as incomplete`);
    });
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

  #report(): MetaSimulationReport {
    const { history, leasesEnded, watches } = this.#clients;
    const violation = this.#violation;
    return {
      seed: this.#options.seed,
      trace: this.#world.trace,
      violation: violation && `${describe(violation.error)} (${violation.phase}, ${violation.atMs} ms)`,
      nodes: this.#nodes.length,
      simulatedMs: this.#world.nowMs,
      events: this.#world.events,
      leaders: this.#oracleOf(this.#settings.judged).leaders,
      committed: this.#oracleOf(this.#settings.judged).committed,
      calls: {
        returned: history.count('returned'),
        failed: history.count('failed'),
        unknown: history.count('unknown') + history.count('open'),
      },
      snapshots: this.#snapshots,
      restarts: this.#restarts,
      turnedAway: this.#turnedAway,
      bitsFlipped: this.#nemesis.bitsFlipped,
      damageFound: this.#damageFound,
      shortMs: this.#shortMs,
      transactions: this.#transactions.done,
      unjudged: this.#unjudged,
      leasesEnded,
      watched: watches.reduce((sum, { batches }) => sum + batches.length, 0),
      faults: Object.fromEntries(this.#nemesis.counts),
    };
  }
}

/** Returns a node's state in one group. */
function inGroup({ id, running }: SimNode, name: GroupName): Parameters<ClusterOracle['check']>[0] {
  return { id, running: running?.groups.get(name) };
}

function nameOf(group: GroupId): GroupName {
  const found = groupNameOf(group);
  assert(found, `group ${group} has a name`);
  return found;
}

/** Returns whether a node that lost its disk was rejected. */
function isRejectedNode(error: unknown): boolean {
  return error instanceof MetaError && (error.code === 'WRONG_INCARNATION' || error.code === 'ALREADY_FOUNDED');
}

/** Returns whether a node detected corruption on its disk. */
function isDamage(error: unknown): boolean {
  return error instanceof MetaError && error.code === 'DAMAGED';
}

function isDiskFault(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof AssertionFailure || (cause instanceof MetaError && cause.code === 'DAMAGED')) return false;
    if (cause instanceof SimDiskFault) return true;
  }
  return false;
}
