// The network between simulated machines and their clients, with its listeners and partitions.

import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import type { SimLink } from './sim-link.js';
import { CLIENTS, SimSocket } from './sim-socket.js';

/** Services that are not simulated as machines, but are reached over the same network. */
export const STORAGE = -1;
export const META = -2;

interface Listener {
  readonly host: SimHost;
  readonly life: number;
  readonly accept: (socket: SimSocket) => void;
}

/** The endpoints of a connection. Client connections have no `from`. */
export interface Route {
  readonly from?: SimHost;
  readonly to: number;
  readonly port: number;
  /** The first bytes that `from` has sent, which tell what the connection is for. */
  opening?: string;
}

/** Whether packets from one machine to another are lost. `route` is that of their connection, if they have one. */
export type Cut = (from: number, to: number, route?: Route) => boolean;

/** The packet delay without faults. */
export const SLOWNESS_MS = 0.3;
/** The retry interval for connecting to a partitioned machine. */
const REPEAT_MS = 500;

export class SimNetwork {
  readonly #world: SimWorld;
  readonly #prng: Prng;
  readonly #listeners = new Map<string, Listener>();
  /** Keyed by the owning process instance. */
  readonly #sockets = new Map<string, SimSocket[]>();
  /** Machines without power. */
  readonly #down = new Set<number>();
  #cut: Cut = () => false;
  /** The mean packet delay above the minimum. */
  slownessMs = SLOWNESS_MS;
  /** The links with a finite rate, by `from>to`. */
  readonly links = new Map<string, SimLink>();

  constructor(world: SimWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  delayMs(): number {
    return 0.1 - Math.log(1 - this.#prng.next()) * this.slownessMs;
  }

  isCut(from: number, to: number, route?: Route): boolean {
    return this.#down.has(from) || this.#down.has(to) || this.#cut(from, to, route);
  }

  /** Replaces the current partitions. */
  cut(cut: Cut): void {
    this.#cut = cut;
  }

  listen(host: SimHost, port: number, accept: (socket: SimSocket) => void): void {
    this.#listeners.set(`${host.id}:${port}`, { host, life: host.life, accept });
  }

  isListening({ id }: SimHost, port: number): boolean {
    const listener = this.#listeners.get(`${id}:${port}`);
    return listener !== undefined && listener.life === listener.host.life;
  }

  stopListening({ id }: SimHost, port: number): void {
    this.#listeners.delete(`${id}:${port}`);
  }

  /**
   * Resolves with `refused` if nothing listens on the port. Rejects if the machine does not respond within `untilMs`.
   */
  async dial(route: Route, untilMs = 2_000): Promise<SimSocket | 'refused'> {
    const { from, to, port } = route;
    const asking = from ? { host: from, life: from.life } : {};
    const place = from?.id ?? CLIENTS;
    for (let waitedMs = 0; ; waitedMs += REPEAT_MS) {
      const distanceMs = this.links.get(`${place}>${to}`)?.delayMs ?? 0;
      await this.#world.passed((this.delayMs() + distanceMs) * 2, { ...asking, source: 'wire' });
      if (!this.isCut(place, to, route) && !this.isCut(to, place, route)) break;
      if (waitedMs >= untilMs) throw new Error(`machine ${to} does not answer`);
      await this.#world.passed(REPEAT_MS, { ...asking, source: 'wire' });
    }
    const listener = this.#listeners.get(`${to}:${port}`);
    if (!listener || listener.life !== listener.host.life) return 'refused';
    const path = {
      delayMs: () => this.delayMs(),
      isCut: (one: number, other: number) => this.isCut(one, other, route),
      linkOf: (one: number, other: number) => (this.links.size > 0 ? this.links.get(`${one}>${other}`) : undefined),
    };
    const { near, far } = SimSocket.pair(this.#world, path, { from, to: listener.host });
    for (const [host, socket] of [
      [from, near],
      [listener.host, far],
    ] as const)
      if (host) this.#socketsOf(host).push(socket);
    this.#world.schedule(0, { host: listener.host, source: 'wire', fire: () => listener.accept(far) });
    return near;
  }

  /** Must be called before the host's instance ends. */
  ended(host: SimHost, how: 'process' | 'power'): void {
    for (const socket of this.#socketsOf(host)) {
      if (how === 'process') socket.abandon();
      else socket.vanish();
    }
    this.#sockets.delete(lifeOf(host));
    if (how === 'power') this.#down.add(host.id);
  }

  started(host: SimHost): void {
    this.#down.delete(host.id);
  }

  #socketsOf(host: SimHost): SimSocket[] {
    const open = (this.#sockets.get(lifeOf(host)) ?? []).filter(({ isOpen }) => isOpen);
    this.#sockets.set(lifeOf(host), open);
    return open;
  }
}

const lifeOf = ({ id, life }: SimHost): string => `${id}/${life}`;
