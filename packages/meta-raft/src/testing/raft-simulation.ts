// A randomized fault simulation of the Raft core. One seed determines all faults and the order of events.
//
// The oracle (raft-oracle.ts) checks the invariants after every step. At the end all faults are healed, and the group
// must converge and make progress.

import { assert } from '@robustmq/stdx/assert';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { isVoter } from '../core/membership.js';
import type { MembershipChange, NodeId } from '../core/types.js';
import { RaftOracle } from './raft-oracle.js';
import { type Envelope, RaftPeer, TEST_CONFIG } from './simulated-raft-node.js';

export interface SimulationOptions {
  readonly seed: number;
  readonly steps: number;
}

export interface SimulationReport {
  readonly committed: number;
  readonly leaders: number;
  readonly crashes: number;
  readonly snapshots: number;
  readonly membershipChanges: number;
  readonly reads: number;
  /** A hash of all observable events. Equal seeds give equal hashes. */
  readonly trace: number;
}

interface FaultRates {
  readonly loss: number;
  readonly repeat: number;
  readonly reorder: number;
  readonly crash: number;
  readonly partition: number;
  readonly membership: number;
  readonly transfer: number;
  readonly compaction: number;
  readonly slowDisk: number;
  readonly stall: number;
  readonly ambition: number;
}

const WIRE_PARCELS_MAX = 500;

const ALL_NODES: readonly NodeId[] = [1, 2, 3, 4, 5];

export function simulate(options: SimulationOptions): SimulationReport {
  return new RaftSimulation(options).run();
}

class RaftSimulation {
  readonly #prng: Prng;
  readonly #steps: number;
  readonly #rates: FaultRates;
  readonly #peers = new Map<NodeId, RaftPeer>();
  readonly #oracle = new RaftOracle();
  readonly #wires: Envelope[] = [];
  #cut: (from: NodeId, to: NodeId) => boolean = () => false;
  #commands = 0;
  #requests = 0;
  #crashes = 0;
  #snapshots = 0;
  #changes = 0;
  #trace = 0;

  constructor(options: SimulationOptions) {
    this.#prng = createPrng(options.seed);
    this.#steps = options.steps;
    this.#rates = pickFaultRates(this.#prng.fork('weather'));
    const setup = this.#prng.fork('setup');
    const founders = ALL_NODES.slice(0, setup.pick([1, 3, 3, 3, 5]));
    const config = {
      ...TEST_CONFIG,
      electionTicks: setup.pick([3, 5, 10]),
      appendBytesMax: setup.pick([1, 100, 1024]),
      applyBytesMax: setup.pick([1, 200, 4096]),
      inflight: { messagesMax: setup.pick([1, 2, 8]), bytesMax: setup.pick([64, 512, 8192]) },
    };
    for (const id of ALL_NODES) {
      const founding = founders.includes(id) ? founders : undefined;
      this.#peers.set(id, new RaftPeer({ id, prng: this.#prng.fork(`node ${id}`), config, founders: founding }));
    }
  }

  run(): SimulationReport {
    for (let step = 0; step < this.#steps; step++) {
      this.#step();
      this.#oracle.check(this.#peers);
    }
    this.#heal();
    const { committed, leaders, reads } = this.#oracle;
    return {
      committed,
      leaders,
      reads,
      crashes: this.#crashes,
      snapshots: this.#snapshots,
      membershipChanges: this.#changes,
      trace: this.#trace,
    };
  }

  #step(): void {
    const prng = this.#prng;
    const weather = this.#rates;
    const peer = this.#peer(prng.pick(ALL_NODES));
    if (prng.chance(weather.crash)) this.#crash(peer);
    if (prng.chance(weather.partition)) this.#partition();
    if (prng.chance(weather.compaction)) peer.compact(peer.state.index - prng.between(0, 5));
    if (prng.chance(weather.transfer)) peer.raft.transferLeadership(prng.pick(ALL_NODES));
    if (prng.chance(weather.membership)) this.#changeMembership(peer);
    if (prng.chance(weather.ambition)) this.#challenge(peer);
    if (prng.chance(0.2)) {
      // A stalled node sees many ticks at once, and may campaign.
      for (let i = prng.chance(weather.stall) ? 20 : 1; i > 0; i--) peer.raft.tick();
    }
    if (prng.chance(0.1)) this.#propose(prng.chance(0.5) ? (this.#leader() ?? peer) : peer);
    if (prng.chance(0.1)) this.#read(peer);
    if (prng.chance(0.8)) this.#collect(peer);
    if (prng.chance(0.8) && !prng.chance(weather.slowDisk)) peer.completeWrite();
    if (prng.chance(0.5)) peer.applyNext();
    for (let i = prng.between(0, 4); i > 0; i--) this.#deliver();
  }

  #collect(peer: RaftPeer): void {
    peer.takeReady();
    this.#oracle.observeReads(peer);
    for (const envelope of peer.outbox.splice(0)) {
      this.#oracle.observeSent(peer, envelope.message);
      this.#mix(envelope.message.term * 31 + envelope.message.from * 7 + envelope.message.to);
      if (envelope.message.type === 'install-snapshot') this.#snapshots++;
      if (this.#prng.chance(this.#rates.loss)) {
        this.#drop(envelope);
        continue;
      }
      this.#wires.push(envelope);
      if (this.#prng.chance(this.#rates.repeat)) this.#wires.push(envelope);
    }
    // The network has limited capacity, and drops the oldest messages first.
    for (const envelope of this.#wires.splice(0, Math.max(0, this.#wires.length - WIRE_PARCELS_MAX)))
      this.#drop(envelope);
  }

  #deliver(): void {
    const { length } = this.#wires;
    if (length === 0) return;
    const at = this.#prng.chance(this.#rates.reorder) ? this.#prng.between(0, length - 1) : 0;
    const [envelope] = this.#wires.splice(at, 1);
    assert(envelope, 'the wire is not empty');
    const { from, to, type } = envelope.message;
    if (this.#cut(from, to)) {
      if (type === 'append-request') this.#peer(from).raft.peerUnreachable(to);
      this.#drop(envelope);
      return;
    }
    this.#peer(to).receive(envelope);
    if (type === 'install-snapshot') this.#peer(from).raft.snapshotEnded(to, 'installed');
  }

  /** Drops a message. A transport may do that silently, but always reports a snapshot's outcome. */
  #drop(envelope: Envelope): void {
    const { from, to, type } = envelope.message;
    if (type === 'install-snapshot') this.#peer(from).raft.snapshotEnded(to, 'failed');
  }

  #propose(peer: RaftPeer): void {
    const count = this.#prng.between(1, 3);
    const payloads = Array.from({ length: count }, () => Buffer.from(`c${this.#commands++}`));
    peer.raft.propose(payloads);
  }

  #read(peer: RaftPeer): void {
    const requestId = ++this.#requests;
    this.#oracle.expectRead(requestId);
    peer.raft.readIndex(requestId, requestId % 3 === 0 ? 'with heartbeats' : 'at once');
  }

  #crash(peer: RaftPeer): void {
    this.#crashes++;
    this.#mix(peer.id);
    peer.crash(this.#prng.between(0, peer.pendingWrites), this.#prng.pick(['flushed', 'applied']));
  }

  #partition(): void {
    const kind = this.#prng.pick(['none', 'one', 'split', 'one-way']);
    const lonely = this.#prng.pick(ALL_NODES);
    const side = new Set(ALL_NODES.filter(() => this.#prng.chance(0.5)));
    if (kind === 'none') this.#cut = () => false;
    else if (kind === 'one') this.#cut = (from, to) => from === lonely || to === lonely;
    else if (kind === 'one-way') this.#cut = (from) => from === lonely;
    else this.#cut = (from, to) => side.has(from) !== side.has(to);
  }

  /** Starts an election against a live leader, which some nodes believe to be down. */
  #challenge(challenger: RaftPeer): void {
    for (const peer of this.#peers.values()) if (this.#prng.chance(0.7)) peer.raft.forgetLeader();
    challenger.raft.forgetLeader();
    challenger.raft.campaign();
  }

  #changeMembership(peer: RaftPeer): void {
    const prng = this.#prng;
    const step = () => ({
      change: prng.pick(['add-voter', 'add-learner', 'remove'] as const),
      node: prng.pick(ALL_NODES),
    });
    const change = prng.pick<() => MembershipChange>([
      () => ({ kind: 'simple', steps: [step()] }),
      () => ({ kind: 'joint', steps: [step(), step()], leave: prng.pick(['auto', 'explicit']) }),
      () => ({ kind: 'leave' }),
    ])();
    if (peer.raft.proposeMembership(change).outcome === 'appended') this.#changes++;
  }

  /** Heals all faults. The group must then elect a leader, commit a new entry and converge. */
  #heal(): void {
    this.#cut = () => false;
    const marker = 'after the storm';
    // With the smallest window, a follower gets one entry per round.
    const behind = Math.max(...[...this.#peers.values()].map((peer) => peer.raft.log.lastIndex));
    for (let round = 0; round < 400 + behind; round++) {
      for (const peer of this.#peers.values()) {
        peer.raft.tick();
        this.#work(peer);
        if (peer.raft.status.membership.votersOutgoing.length > 0) peer.raft.proposeMembership({ kind: 'leave' });
      }
      this.#oracle.check(this.#peers);
      if (round % 50 === 25) this.#leader()?.raft.propose([Buffer.from(marker)]);
      if (round % 50 === 49 && this.#agrees(marker)) return;
    }
    const nodes = [...this.#peers.values()].map((peer) =>
      JSON.stringify({ ...peer.raft.status, state: peer.state.index }),
    );
    assert(false, `the group works again when everything heals:\n${nodes.join('\n')}`);
  }

  #work(peer: RaftPeer): void {
    for (let i = 0; i < 20; i++) {
      peer.takeReady();
      while (peer.completeWrite());
      peer.applyNext();
      for (const envelope of peer.outbox.splice(0)) {
        this.#oracle.observeSent(peer, envelope.message);
        this.#wires.push(envelope);
      }
    }
    for (const envelope of this.#wires.splice(0)) {
      this.#peer(envelope.message.to).receive(envelope);
      if (envelope.message.type === 'install-snapshot') {
        this.#peer(envelope.message.from).raft.snapshotEnded(envelope.message.to, 'installed');
      }
    }
  }

  #agrees(marker: string): boolean {
    const leader = this.#leader();
    if (!leader) return false;
    const { membership } = leader.raft.status;
    const members = [...this.#peers.values()].filter((peer) => isVoter(membership, peer.id));
    const state = leader.state.commands.join('\n');
    this.#mix(state.length);
    return state.includes(marker) && members.every((peer) => peer.state.commands.join('\n') === state);
  }

  #leader(): RaftPeer | undefined {
    return [...this.#peers.values()]
      .filter((peer) => peer.raft.role.kind === 'leader')
      .sort((a, b) => b.raft.term - a.raft.term)[0];
  }

  #peer(id: NodeId): RaftPeer {
    const peer = this.#peers.get(id);
    assert(peer, 'every node is simulated');
    return peer;
  }

  #mix(value: number): void {
    this.#trace = (Math.imul(this.#trace, 0x01000193) ^ value) >>> 0;
  }
}

/** Picks a seed's fault rates. Most faults are off in most seeds, so that rare combinations are not masked. */
function pickFaultRates(prng: Prng): FaultRates {
  const sometimes = (probability: number, most: number) => (prng.chance(probability) ? prng.next() * most : 0);
  return {
    loss: sometimes(0.5, 0.3),
    repeat: sometimes(0.5, 0.5),
    reorder: sometimes(0.7, 0.8),
    crash: sometimes(0.5, 0.02),
    partition: sometimes(0.5, 0.01),
    membership: sometimes(0.4, 0.2),
    transfer: sometimes(0.4, 0.03),
    compaction: sometimes(0.5, 0.2),
    slowDisk: sometimes(0.3, 0.9),
    stall: sometimes(0.5, 0.1),
    ambition: sometimes(0.6, 0.03),
  };
}
