// Injects faults into a simulated cluster. Most faults are off in most seeds, so that rare combinations are not masked
// (swarm testing).

import { KiB } from '@robustmq/stdx/byte-size';
import type { Prng } from '@robustmq/stdx/prng';
import { isJoint, isMember } from '../../core/membership.js';
import type { MembershipChange, MembershipStep, NodeId } from '../../core/types.js';
import type { GroupName } from '../../driver/group-id.js';
import { leaderOf } from './convergence.js';
import { NodeLossBudget } from './node-loss-budget.js';
import { SimBitFlips } from './sim-bit-flips.js';
import { type DataLoss, inflictDataLoss } from './sim-data-loss.js';
import type { SimWorld } from './sim-event-loop.js';
import type { NetworkConditions, SimNetwork } from './sim-network.js';
import type { SimNode } from './sim-node.js';

export const FAULTS = [
  'power loss',
  'process kill',
  'power loss of all',
  'pause',
  'isolation',
  'split',
  'one-way cut',
  'bridge',
  'clog',
  'disk stall',
  'disk error',
  'slow disk',
  'leadership transfer',
  'contested election',
  'membership change',
  'wall clock jump',
  'founder wiped',
  'full disk',
  'bit flip',
  'connection reset',
] as const;

export type Fault = (typeof FAULTS)[number];

/** The timeout for a membership change. */
const MEMBERSHIP_MS = 3_000;
const LEADER_POLL_MS = 40;
const FAILED_TRANSFER_MS = 2_500;

export interface NemesisDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimNode[];
  readonly network: SimNetwork;
  readonly founders: readonly NodeId[];
  /** The mean time between faults, in milliseconds. */
  readonly meanMs: number;
}

export class Nemesis {
  readonly #deps: NemesisDeps;
  #chosen: readonly Fault[];
  readonly counts = new Map<Fault | DataLoss, number>();
  #isStopped = false;
  readonly #budget: NodeLossBudget;
  readonly #damage: SimBitFlips;

  constructor(deps: NemesisDeps) {
    this.#deps = deps;
    const { prng, network, world, nodes } = deps;
    this.#budget = new NodeLossBudget(nodes);
    this.#damage = new SimBitFlips({
      world,
      prng: prng.fork('damage'),
      budget: this.#budget,
      restart: (node, after) => this.#crash(node, after, 0),
    });
    this.#chosen = FAULTS.filter(() => prng.chance(0.35));
    network.weather = pickFaultRates(prng.fork('network'));
  }

  /** The node whose disk was lost or damaged. It must never participate again under its id. */
  get lost(): NodeId | undefined {
    return this.#budget.lost;
  }

  get bitsFlipped(): number {
    return this.#damage.flipped;
  }

  start(): void {
    const { world, prng, meanMs } = this.#deps;
    if (this.#chosen.length === 0) return;
    const next = () => {
      if (this.#isStopped) return;
      this.#strike(prng.pick(this.#chosen));
      world.schedule(-Math.log(1 - prng.next()) * meanMs, { source: 'script', fire: next });
    };
    world.schedule(prng.next() * meanMs, { source: 'script', fire: next });
  }

  /** Replaces `start`. Adds the loss of data on one voter, and omits the faults that take away a voter. */
  async loseData(onLoss: (node: NodeId) => void): Promise<void> {
    const omitted: readonly Fault[] = ['founder wiped', 'bit flip', 'membership change'];
    this.#chosen = this.#chosen.filter((fault) => !omitted.includes(fault));
    this.start();
    await inflictDataLoss({
      ...this.#deps,
      prng: this.#deps.prng.fork('data loss'),
      budget: this.#budget,
      isStopped: () => this.#isStopped,
      crash: (node, what, downMs) => this.#crash(node, what, downMs),
      onLoss: (node, loss) => {
        this.counts.set(loss, 1);
        onLoss(node);
      },
    });
  }

  /**
   * Replaces `start`. Isolates each leader of the group soon after its first commit, and reconnects the previous one,
   * which then campaigns with a long log of an old term.
   */
  isolateLeaders(group: GroupName): void {
    const { world, prng, nodes, network } = this.#deps;
    let isolatedTerm = 0;
    const next = () => {
      if (this.#isStopped) return;
      const leader = leaderOf(nodes, group);
      const raft = leader?.running?.groups.get(group)?.raft;
      const hasCommitted = raft?.role.kind === 'leader' && raft.status.commitIndex >= raft.role.firstIndex;
      if (leader && hasCommitted && raft.term > isolatedTerm) {
        isolatedTerm = raft.term;
        this.counts.set('isolation', (this.counts.get('isolation') ?? 0) + 1);
        network.cut((from, to) => from === leader.id || to === leader.id);
      }
      world.schedule(prng.next() * LEADER_POLL_MS, { source: 'script', fire: next });
    };
    next();
  }

  /**
   * Replaces `start`. Transfers the leadership to a node whose messages are lost for a while. That node returns with a
   * higher term than the leader, which still has its quorum.
   */
  failTransfers(): void {
    const { world, prng, nodes, network } = this.#deps;
    const { id } = prng.pick(nodes);
    const next = () => {
      if (this.#isStopped) return;
      const target = this.#leader()?.id === id ? (id % nodes.length) + 1 : id;
      this.counts.set('leadership transfer', (this.counts.get('leadership transfer') ?? 0) + 1);
      network.cut((from) => from === target);
      this.#transfer(target);
      world.schedule(FAILED_TRANSFER_MS, { source: 'script', fire: () => network.cut(() => false) });
      world.schedule(2 * FAILED_TRANSFER_MS, { source: 'script', fire: next });
    };
    world.schedule(FAILED_TRANSFER_MS, { source: 'script', fire: next });
  }

  /** Stops injecting faults and repairs the network and disks. Pauses still run to their end. */
  heal(): void {
    this.#isStopped = true;
    this.#deps.network.heal();
    for (const node of this.#deps.nodes) {
      node.slowness = 1;
      node.stallDisk(0);
      node.clearDisk();
    }
  }

  #strike(fault: Fault): void {
    const { prng, nodes, world } = this.#deps;
    const node = this.#victim();
    this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
    world.note(node.id, fault.length);
    const forMs = -Math.log(1 - prng.next()) * 2500;
    switch (fault) {
      case 'power loss':
        this.#crash(node, 'power', forMs);
        return;
      case 'process kill':
        this.#crash(node, 'process', forMs);
        return;
      case 'power loss of all':
        for (const each of nodes) this.#crash(each, 'power', prng.next() * 500);
        return;
      case 'pause':
        // A second pause must not shorten the first, because events are already deferred until its end.
        node.host.pausedUntilMs = Math.max(node.host.pausedUntilMs, world.nowMs + Math.min(10_000, 100 + forMs));
        return;
      case 'disk stall':
        node.stallDisk(300 + forMs);
        return;
      case 'disk error':
        node.disk.failNext(prng.pick(['datasync', 'write']), { code: prng.pick(['EIO', 'ENOSPC']) });
        return;
      case 'slow disk':
        node.slowness = prng.pick([1, 10, 50]);
        return;
      case 'leadership transfer':
        this.#transfer(prng.pick(nodes).id);
        return;
      case 'contested election':
        this.#contest(node);
        return;
      case 'membership change':
        this.#changeMembership();
        return;
      case 'founder wiped':
        this.#wipe(node, forMs);
        return;
      case 'full disk':
        node.fillDisk(prng.pick([0, 0, 2 * KiB, 32 * KiB]));
        world.schedule(1_000 + 2 * forMs, { source: 'script', fire: () => node.clearDisk() });
        return;
      case 'bit flip':
        this.#damage.strike(node);
        return;
      case 'connection reset':
        this.#reset(node.id, prng.pick(nodes).id);
        return;
      case 'wall clock jump':
        node.host.wallOffsetMs += prng.between(-3_600_000, 3_600_000);
        return;
      default:
        this.#disturbNetwork(fault, node.id, forMs);
    }
  }

  /** Targets the leader half of the time, because faults there have the most impact. */
  #victim(): SimNode {
    const { prng, nodes } = this.#deps;
    return (prng.chance(0.5) ? this.#leader() : undefined) ?? prng.pick(nodes);
  }

  #leader(): SimNode | undefined {
    return this.#deps.nodes.find((node) => node.running?.raft.role.kind === 'leader');
  }

  #crash(node: SimNode, what: 'power' | 'process', downMs: number): void {
    node.crash(what);
    this.#comeBack(node, downMs);
  }

  #comeBack(node: SimNode, downMs: number): void {
    const { life } = node.host;
    this.#deps.world.schedule(100 + downMs, {
      source: 'script',
      fire: () => {
        if (node.host.life === life) node.start();
      },
    });
  }

  /** Wipes a node's disk and restarts it with the same id. */
  #wipe(node: SimNode, downMs: number): void {
    if (!this.#budget.allows(node) || !this.#deps.founders.includes(node.id)) return;
    this.#budget.spend(node);
    node.wipe();
    this.#comeBack(node, downMs);
  }

  #disturbNetwork(fault: Fault, lonely: NodeId, forMs: number): void {
    const { prng, network, world, nodes } = this.#deps;
    const side = new Set(nodes.filter(() => prng.chance(0.5)).map(({ id }) => id));
    const bridge = prng.pick(nodes).id;
    const cuts: Partial<Record<Fault, (from: NodeId, to: NodeId) => boolean>> = {
      isolation: (from, to) => from === lonely || to === lonely,
      split: (from, to) => side.has(from) !== side.has(to),
      'one-way cut': prng.chance(0.5) ? (from) => from === lonely : (_from, to) => to === lonely,
      bridge: (from, to) => from !== bridge && to !== bridge && side.has(from) !== side.has(to),
    };
    const cut = cuts[fault];
    if (!cut) {
      network.clog(prng.pick(nodes).id, prng.pick(nodes).id, Math.min(5_000, forMs));
      return;
    }
    network.cut(cut);
    world.schedule(500 + forMs, {
      source: 'script',
      fire: () => {
        if (!this.#isStopped) network.cut(() => false);
      },
    });
  }

  /** Resets a connection. Both sides notice, unless they are partitioned. */
  #reset(one: NodeId, other: NodeId): void {
    this.#deps.network.reset(one, other);
    this.#deps.network.reset(other, one);
  }

  #transfer(to: NodeId): void {
    const group = this.#leader()?.running?.group;
    // The transfer may fail, and its outcome is observed later.
    group?.transferLeadership(to, { timeoutMs: 2_000 }).catch(() => {});
  }

  /** Starts an election against a live leader, which some nodes believe to be down. */
  #contest(challenger: SimNode): void {
    const { nodes, prng } = this.#deps;
    for (const { running } of nodes) if (prng.chance(0.7)) running?.raft.forgetLeader();
    challenger.running?.raft.forgetLeader();
    challenger.running?.raft.campaign();
  }

  #changeMembership(): void {
    const { prng } = this.#deps;
    const instances = this.#deps.nodes.flatMap(({ running }) => running ?? []);
    const leading = instances.find(({ groups }) => groups.get('metadata')?.raft.role.kind === 'leader');
    const first = leading?.groups.get('metadata')?.group;
    if (!leading || !first) return;
    const { lost } = this;
    const nodes = this.#deps.nodes.filter(({ id }) => id !== lost);
    const { membership } = first.status();
    const step = (): MembershipStep =>
      lost !== undefined && isMember(membership, lost)
        ? { change: 'retire', node: lost }
        : { change: prng.pick(['add-voter', 'add-voter', 'add-learner', 'remove']), node: prng.pick(nodes).id };
    const joint = (): MembershipChange => ({
      kind: 'joint',
      steps: [step(), step()],
      leave: prng.pick(['auto', 'explicit']),
    });
    if (leading.groups.size > 1 || (!isJoint(membership) && prng.chance(0.5))) {
      // Like the service, make one simple change across all groups.
      this.#budget.holdDuring(leading.alignment.change([step()], MEMBERSHIP_MS));
      return;
    }
    const change = isJoint(membership) ? ({ kind: 'leave' } as const) : joint();
    this.#budget.holdDuring(first.changeMembership(change, { timeoutMs: MEMBERSHIP_MS }));
  }
}

function pickFaultRates(prng: Prng): NetworkConditions {
  return {
    loss: prng.chance(0.4) ? prng.next() * 0.3 : 0,
    repeat: prng.chance(0.3) ? prng.next() * 0.5 : 0,
    delayMs: prng.pick([0.5, 2, 5, 20, 60]),
    order: prng.chance(0.5) ? 'kept' : 'lost',
    carries: prng.chance(0.25) ? 'bytes' : 'messages',
  };
}
