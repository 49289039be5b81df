// Injects machine and network faults into the broker simulation. Each seed enables only a few kinds of fault, so that
// frequent faults do not mask rare combinations.

import type { SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import type { Serving } from './broker-program.js';
import type { SharedMeta } from './far-meta.js';
import type { SharedStorage } from './far-storage.js';
import { META, type SimNetwork, SLOWNESS_MS, STORAGE } from './sim-network.js';
import { RESTART_MS, type SimNode } from './sim-node.js';
import { CLIENTS } from './sim-socket.js';

export const BROKER_FAULTS = [
  'kill',
  'power loss',
  'kill of all',
  'pause',
  'long pause',
  'no storage',
  'no metadata',
  'no metadata for all',
  'no clients',
  'only clients',
  'isolation',
  'one-way cut',
  'lost answers',
  'slow network',
  'no room',
] as const;

export type BrokerFault = (typeof BROKER_FAULTS)[number];

export interface BrokerNemesisDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimNode[];
  readonly network: SimNetwork;
  readonly storage: SharedStorage;
  readonly meta: SharedMeta;
  readonly say: (who: string, text: string) => void;
  /** The mean time between two faults, in milliseconds. */
  readonly meanMs: number;
  /**
   * Active-active and standalone brokers are also shut down gracefully. Active-active brokers are also partitioned in
   * pairs.
   */
  readonly serving: Serving;
  /** `stay away`: a lost machine returns only after its peers have taken over. */
  readonly machines: 'come back soon' | 'stay away';
}

/** How long the effects of a fault may last after it ends. */
const AFTER_MS = 8_000;
/**
 * The mean time between two pairwise partitions, and their maximum duration. After 15 s the membership would exclude
 * one of the pair.
 */
const PARTED_MS = 10_000;
const PARTED_MS_MAX = 20_000;
/** The mean time between two metadata write stalls, and their maximum duration. */
const HANGS_MS = 10_000;
const HANGS_MS_MAX = 10_000;
/** The time within which a broker shuts down, if storage and metadata are available. */
const STOPPED_MS = 5_000;
/** The time within which brokers reach each other again. */
const HEARD_AGAIN_MS = 1_000;
/** The mean time until a machine is lost, and its minimum downtime. Peers take over after 10 s. */
const LOST_MS = 5_000;
const LOST_MS_MIN = 12_000;
/** The mean time between two restarts of a standalone broker. */
const RESTARTED_MS = [1_500, 4_000, 10_000];
/** The faults that apply to a process with its own storage and metadata. */
const OF_EMBEDDED: readonly BrokerFault[] = ['kill', 'power loss', 'pause', 'long pause', 'no clients', 'no room'];
/** The faults during which brokers may not reach each other. */
const PARTING: readonly BrokerFault[] = ['pause', 'long pause', 'only clients', 'isolation', 'one-way cut'];
const PARTITIONS: readonly BrokerFault[] = [...PARTING, 'no storage', 'no metadata', 'lost answers'];

export class BrokerNemesis {
  readonly #deps: BrokerNemesisDeps;
  readonly #chosen: readonly BrokerFault[];
  readonly counts = new Map<BrokerFault | 'stop' | 'parted pair' | 'hanging metadata' | 'lost machine', number>();
  /** The active partitions. A path is cut if any of them cuts it. */
  readonly #cuts = new Set<(from: number, to: number) => boolean>();
  readonly #partings: { readonly fromMs: number; readonly toMs: number }[] = [];
  #state: 'strikes' | 'healed' = 'strikes';
  #calmSinceMs = 0;
  #hangsUntilMs = 0;
  #impairedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: BrokerNemesisDeps) {
    this.#deps = deps;
    this.#chosen = (deps.serving === 'embedded' ? OF_EMBEDDED : BROKER_FAULTS).filter(() => deps.prng.chance(0.35));
    deps.network.cut((from, to) => {
      for (const cut of this.#cuts) if (cut(from, to)) return true;
      return false;
    });
  }

  /** The time since which no fault has had any effect. In the future while a fault is active. */
  get calmSinceMs(): number {
    return this.#calmSinceMs;
  }

  /** When the last fault of the network, a service or a running process ends. Kills and shutdowns do not count. */
  get impairedUntilMs(): number {
    return Math.max(this.#impairedUntilMs, this.#hangsUntilMs);
  }

  /** Returns when the partition at `atMs` was fully healed, or `atMs` if there was none. */
  heardAgainMs(atMs: number): number {
    let untilMs = atMs;
    for (const { fromMs, toMs } of this.#partings) if (fromMs <= untilMs) untilMs = Math.max(untilMs, toMs);
    return untilMs;
  }

  start(): void {
    const { world, prng, meanMs, serving, machines } = this.#deps;
    if (machines === 'stay away') {
      this.#loseNext(prng);
      return;
    }
    if (serving === 'together') {
      // Separate generators, so that these faults do not change the other random choices.
      const [stops, pairs, disks] = [prng.fork('stops'), prng.fork('pairs'), prng.fork('disks')];
      if (stops.chance(0.3)) this.#stopNext(stops);
      if (pairs.chance(0.3) && this.#deps.nodes.length > 1) this.#partNext(pairs);
      if (disks.chance(0.3)) this.#hangNext(disks);
    }
    if (serving === 'alone' || serving === 'embedded') {
      const restarts = prng.fork('restarts');
      this.#restartNext(restarts, restarts.pick(RESTARTED_MS));
    }
    if (this.#chosen.length === 0) return;
    const next = () => {
      if (this.#state === 'healed') return;
      this.#strike(prng.pick(this.#chosen));
      world.schedule(-Math.log(1 - prng.next()) * meanMs, { source: 'script', fire: next });
    };
    world.schedule(prng.next() * meanMs, { source: 'script', fire: next });
  }

  #stopNext(prng: Prng): void {
    const { world, nodes } = this.#deps;
    world.schedule(-Math.log(1 - prng.next()) * STOPPED_MS, {
      source: 'script',
      fire: () => {
        if (this.#state === 'healed') return;
        this.#stop(prng.pick(nodes));
        this.#stopNext(prng);
      },
    });
  }

  #stop(node: SimNode): void {
    const { world, say } = this.#deps;
    this.counts.set('stop', (this.counts.get('stop') ?? 0) + 1);
    say('nemesis', `stop, machine ${node.host.id}`);
    node.stop();
    this.#calmSinceMs = Math.max(this.#calmSinceMs, world.nowMs + STOPPED_MS + AFTER_MS);
  }

  /** A graceful shutdown or a kill. Some follow the last one so closely that they interrupt a shutdown or a start. */
  #restartNext(prng: Prng, meanMs: number): void {
    const { world, nodes } = this.#deps;
    const afterMs = prng.chance(0.25) ? prng.pick([0, 500]) + prng.next() * 50 : -Math.log(1 - prng.next()) * meanMs;
    world.schedule(afterMs, {
      source: 'script',
      fire: () => {
        if (this.#state === 'healed') return;
        const node = prng.pick(nodes);
        if (prng.chance(0.5)) this.#stop(node);
        else {
          this.counts.set('kill', (this.counts.get('kill') ?? 0) + 1);
          node.end('process', RESTART_MS);
          this.#calmSinceMs = Math.max(this.#calmSinceMs, world.nowMs + RESTART_MS + AFTER_MS);
        }
        this.#restartNext(prng, meanMs);
      },
    });
  }

  /** Takes a machine down for longer than its registration lasts, so that its peers take over. */
  #loseNext(prng: Prng): void {
    const { world, nodes, say } = this.#deps;
    world.schedule(1_000 - Math.log(1 - prng.next()) * LOST_MS, {
      source: 'script',
      fire: () => {
        if (this.#state === 'healed') return;
        const node = prng.pick(nodes);
        const forMs = LOST_MS_MIN + prng.next() * LOST_MS;
        this.counts.set('lost machine', (this.counts.get('lost machine') ?? 0) + 1);
        say('nemesis', `machine ${node.host.id} is gone, ${Math.round(forMs)} ms`);
        node.end('power', forMs);
        this.#calmSinceMs = Math.max(this.#calmSinceMs, world.nowMs + forMs + AFTER_MS);
        world.schedule(forMs, { source: 'script', fire: () => this.#loseNext(prng) });
      },
    });
  }

  /** Partitions two brokers from each other only. */
  #partNext(prng: Prng): void {
    const { world, nodes, say } = this.#deps;
    world.schedule(-Math.log(1 - prng.next()) * PARTED_MS, {
      source: 'script',
      fire: () => {
        if (this.#state === 'healed') return;
        const one = prng.pick(nodes).host.id;
        const other = prng.pick(nodes.filter(({ host }) => host.id !== one)).host.id;
        const forMs = prng.next() * PARTED_MS_MAX;
        this.counts.set('parted pair', (this.counts.get('parted pair') ?? 0) + 1);
        say('nemesis', `machines ${one} and ${other} are parted, ${Math.round(forMs)} ms`);
        this.#cut(forMs, (from, to) => joins(from, to, [one], [other]));
        this.#partings.push({ fromMs: world.nowMs, toMs: world.nowMs + forMs + HEARD_AGAIN_MS });
        this.#calmSinceMs = Math.max(this.#calmSinceMs, world.nowMs + forMs + AFTER_MS);
        this.#partNext(prng);
      },
    });
  }

  /** Stalls metadata writes until after their callers time out. Reads continue. */
  #hangNext(prng: Prng): void {
    const { world, meta, say } = this.#deps;
    world.schedule(-Math.log(1 - prng.next()) * HANGS_MS, {
      source: 'script',
      fire: () => {
        if (this.#state === 'healed') return;
        const forMs = prng.next() * HANGS_MS_MAX;
        this.counts.set('hanging metadata', (this.counts.get('hanging metadata') ?? 0) + 1);
        say('nemesis', `the metadata writes nothing, ${Math.round(forMs)} ms`);
        meta.hang(forMs);
        this.#hangsUntilMs = Math.max(this.#hangsUntilMs, world.nowMs + forMs);
        this.#calmSinceMs = Math.max(this.#calmSinceMs, this.#hangsUntilMs + AFTER_MS);
        this.#hangNext(prng);
      },
    });
  }

  heal(): void {
    this.#state = 'healed';
    const { storage, meta, network, nodes, world } = this.#deps;
    this.#cuts.clear();
    storage.losses.chance = 0;
    storage.refusesAppends = undefined;
    meta.losses.chance = 0;
    network.slownessMs = SLOWNESS_MS;
    for (const node of nodes) node.start();
    // Pauses are not cut short.
    const stillUntilMs = Math.max(this.#hangsUntilMs, ...nodes.map(({ host }) => host.pausedUntilMs));
    this.#calmSinceMs = Math.max(world.nowMs, stillUntilMs) + AFTER_MS;
  }

  /** Cuts off or pauses a machine now, whichever faults the seed has. */
  partition(machine: number): void {
    const { prng, nodes, serving } = this.#deps;
    const faults = serving === 'embedded' ? (['pause'] as const) : PARTITIONS;
    this.#strike(
      prng.pick(faults),
      nodes.find(({ host }) => host.id === machine),
    );
  }

  #strike(fault: BrokerFault, node = this.#deps.prng.pick(this.#deps.nodes)): void {
    const { prng, world, say } = this.#deps;
    const forMs = 100 - Math.log(1 - prng.next()) * 3_000;
    this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
    world.note(node.host.id, fault.length);
    say('nemesis', `${fault}, machine ${node.host.id}, ${Math.round(forMs)} ms`);
    const lastsMs = this.#do(fault, node, forMs);
    if (PARTING.includes(fault))
      this.#partings.push({ fromMs: world.nowMs, toMs: world.nowMs + lastsMs + HEARD_AGAIN_MS });
    this.#calmSinceMs = Math.max(this.#calmSinceMs, world.nowMs + lastsMs + AFTER_MS);
  }

  /** Injects the fault, and returns its duration. */
  #do(fault: BrokerFault, node: SimNode, forMs: number): number {
    const { prng, nodes, world, storage, meta, network } = this.#deps;
    const { id } = node.host;
    switch (fault) {
      case 'kill':
      case 'power loss':
        node.end(fault === 'kill' ? 'process' : 'power', forMs);
        return forMs;
      case 'kill of all':
        for (const each of nodes) each.end('process', prng.next() * 500);
        return 500;
      case 'pause':
      case 'long pause': {
        const pauseMs = fault === 'pause' ? forMs : 2_000 + prng.next() * 28_000;
        node.host.pausedUntilMs = Math.max(node.host.pausedUntilMs, world.nowMs + pauseMs);
        this.#impairedUntilMs = Math.max(this.#impairedUntilMs, node.host.pausedUntilMs);
        return pauseMs;
      }
      case 'no storage':
        return this.#cut(forMs, (from, to) => joins(from, to, [id], [STORAGE]));
      case 'no metadata':
        return this.#cut(forMs * 2, (from, to) => joins(from, to, [id], [META]));
      case 'no metadata for all':
        return this.#cut(forMs, (from, to) => from === META || to === META);
      case 'no clients':
        return this.#cut(forMs, (from, to) => joins(from, to, [id], [CLIENTS]));
      case 'only clients':
        return this.#cut(forMs * 3, (from, to) => (from === id && to !== CLIENTS) || (to === id && from !== CLIENTS));
      case 'isolation':
        return this.#cut(forMs, (from, to) => (from === id) !== (to === id));
      case 'one-way cut':
        return this.#cut(forMs, prng.chance(0.5) ? (from) => from === id : (_, to) => to === id);
      case 'lost answers': {
        const service = prng.pick([storage, meta]);
        service.losses.chance = prng.pick([0.02, 0.1, 0.4]);
        return this.#until(forMs, () => {
          service.losses.chance = 0;
        });
      }
      case 'slow network':
        network.slownessMs = prng.pick([2, 10, 40]);
        return this.#until(forMs, () => {
          network.slownessMs = SLOWNESS_MS;
        });
      case 'no room':
        storage.refusesAppends = prng.pick(['DISK_FULL', 'OVERLOADED']);
        return this.#until(forMs, () => {
          storage.refusesAppends = undefined;
        });
    }
  }

  #cut(forMs: number, cut: (from: number, to: number) => boolean): number {
    this.#cuts.add(cut);
    return this.#until(forMs, () => this.#cuts.delete(cut));
  }

  #until(forMs: number, over: () => void): number {
    this.#deps.world.schedule(forMs, { source: 'script', fire: over });
    this.#impairedUntilMs = Math.max(this.#impairedUntilMs, this.#deps.world.nowMs + forMs);
    return forMs;
  }
}

const joins = (from: number, to: number, some: readonly number[], others: readonly number[]): boolean =>
  (some.includes(from) && others.includes(to)) || (some.includes(to) && others.includes(from));
