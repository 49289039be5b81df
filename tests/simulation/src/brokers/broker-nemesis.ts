// What goes wrong between and on the machines of brokers. Each seed draws its own weather: most faults are absent in
// most seeds, so that rare combinations are not drowned.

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
  /** Mean of the time between two faults, in milliseconds. */
  readonly meanMs: number;
  /** Brokers that serve together or alone are also shut down gracefully; the former are also partitioned in pairs. */
  readonly serving: Serving;
  /** `stay away`: a machine that is gone comes back when the others have taken over from it. */
  readonly machines: 'come back soon' | 'stay away';
}

/** How long a fault may still be felt when it is over. */
const AFTER_MS = 8_000;
/** Mean of the time between two partings of a pair, and how long one lasts at most: the list parts them after 15 s. */
const PARTED_MS = 10_000;
const PARTED_MS_MAX = 20_000;
/** Mean of the time between two moments in which the metadata cannot write, and how long one lasts at most. */
const HANGS_MS = 10_000;
const HANGS_MS_MAX = 10_000;
/** A broker that is stopped has ended by then, if storage and metadata are there. */
const STOPPED_MS = 5_000;
/** After it brokers have heard each other again. */
const HEARD_AGAIN_MS = 1_000;
/** Mean of the time until a machine is gone, and for how long it is at least: the others take over after 10 s. */
const LOST_MS = 5_000;
const LOST_MS_MIN = 12_000;
/** Mean of the time between two restarts of a broker that is alone. */
const RESTARTED_MS = [1_500, 4_000, 10_000];
/** What can happen to a process whose storage and metadata are its own. */
const OF_EMBEDDED: readonly BrokerFault[] = ['kill', 'power loss', 'pause', 'long pause', 'no clients', 'no room'];
/** While they last brokers may not hear each other. */
const PARTING: readonly BrokerFault[] = ['pause', 'long pause', 'only clients', 'isolation', 'one-way cut'];

export class BrokerNemesis {
  readonly #deps: BrokerNemesisDeps;
  readonly #chosen: readonly BrokerFault[];
  readonly counts = new Map<BrokerFault | 'stop' | 'parted pair' | 'hanging metadata' | 'lost machine', number>();
  /** The cuts in force; all of them together cut the network. */
  readonly #cuts = new Set<(from: number, to: number) => boolean>();
  readonly #partings: { readonly fromMs: number; readonly toMs: number }[] = [];
  #state: 'strikes' | 'healed' = 'strikes';
  #calmSinceMs = 0;
  #hangsUntilMs = 0;

  constructor(deps: BrokerNemesisDeps) {
    this.#deps = deps;
    this.#chosen = (deps.serving === 'embedded' ? OF_EMBEDDED : BROKER_FAULTS).filter(() => deps.prng.chance(0.35));
    deps.network.cut((from, to) => {
      for (const cut of this.#cuts) if (cut(from, to)) return true;
      return false;
    });
  }

  /** Since when nothing has gone wrong, and nothing is felt of what had; in the future while something does. */
  get calmSinceMs(): number {
    return this.#calmSinceMs;
  }

  /** When all brokers heard each other again that did not do so at this time; the time itself when they did. */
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
      // by themselves, so that all else goes its way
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

  /** A machine is gone for longer than its place on the list lasts: the others take over from it. */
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

  /** Two brokers do not reach each other, and everybody else reaches both. */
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

  /** The metadata answers who reads, and applies what is written when its caller has given up. */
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
    // who stands still does so to the end
    const stillUntilMs = Math.max(this.#hangsUntilMs, ...nodes.map(({ host }) => host.pausedUntilMs));
    this.#calmSinceMs = Math.max(world.nowMs, stillUntilMs) + AFTER_MS;
  }

  #strike(fault: BrokerFault): void {
    const { prng, nodes, world, say } = this.#deps;
    const node = prng.pick(nodes);
    const forMs = 100 - Math.log(1 - prng.next()) * 3_000;
    this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
    world.note(node.host.id, fault.length);
    say('nemesis', `${fault}, machine ${node.host.id}, ${Math.round(forMs)} ms`);
    const lastsMs = this.#do(fault, node, forMs);
    if (PARTING.includes(fault))
      this.#partings.push({ fromMs: world.nowMs, toMs: world.nowMs + lastsMs + HEARD_AGAIN_MS });
    this.#calmSinceMs = Math.max(this.#calmSinceMs, world.nowMs + lastsMs + AFTER_MS);
  }

  /** Returns for how long. */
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
    return forMs;
  }
}

const joins = (from: number, to: number, some: readonly number[], others: readonly number[]): boolean =>
  (some.includes(from) && others.includes(to)) || (some.includes(to) && others.includes(from));
