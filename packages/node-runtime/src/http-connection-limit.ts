// Limits the connections of the HTTP server. Near the limit, a response closes its connection, which the client
// expects. Only at the limit is a connection evicted, which may reset a request that is on its way.

import type { Socket } from 'node:net';

/** file-descriptor-check.ts reserves descriptors for this many connections. Further ones use spare descriptors. */
const CONNECTIONS_RESERVED = 64;
/** Enough for four pools of 100 connections, and the dashboard's event streams. */
const CONNECTIONS_MAX = 512;
/** The remaining connections are short, so that there is room for health probes and for refusals. */
const LASTING_SHARE = 15 / 16;

interface ConnectionLimitDeps {
  readonly spareDescriptors: () => number;
  /** Called when a connection is closed because the limit is reached. */
  readonly onFull: (closed: Socket, max: number) => void;
}

/** Identifies a connection by its addresses, which a TLS socket shares with the underlying TCP socket. */
const keyOf = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
  `${localAddress} ${remoteAddress} ${remotePort}`;

export class ConnectionLimit {
  readonly #deps: ConnectionLimitDeps;
  readonly #open = new Map<string, Socket>();
  /** The connections without a request in progress, longest idle first. They may have sent part of one. */
  readonly #idle = new Set<Socket>();

  constructor(deps: ConnectionLimitDeps) {
    this.#deps = deps;
  }

  get #max(): number {
    return Math.min(CONNECTIONS_RESERVED + Math.max(0, this.#deps.spareDescriptors()), CONNECTIONS_MAX);
  }

  /** How many connections may be kept alive, and how many may have a request in progress, except health probes. */
  get lastingMax(): number {
    return Math.floor(this.#max * LASTING_SHARE);
  }

  get keepsAlive(): boolean {
    return this.#open.size <= this.lastingMax;
  }

  /** At the limit, evicts the connection that has been idle for longest. If none is idle, closes the new one. */
  accept(socket: Socket): void {
    const key = keyOf(socket);
    this.#open.set(key, socket);
    this.#idle.add(socket);
    socket.once('close', () => this.#forget(socket, key));
    const max = this.#max;
    if (this.#open.size <= max) return;
    const [evicted = socket] = this.#idle;
    this.#deps.onFull(evicted, max);
    this.#forget(evicted, keyOf(evicted));
    evicted.destroy();
  }

  /** The connection is not evicted until the result is disposed of. */
  use(socket: Socket): Disposable {
    const accepted = this.#open.get(keyOf(socket));
    if (accepted !== undefined) this.#idle.delete(accepted);
    return {
      [Symbol.dispose]: () => {
        if (accepted?.destroyed === false) this.#idle.add(accepted);
      },
    };
  }

  #forget(socket: Socket, key: string): void {
    this.#idle.delete(socket);
    if (this.#open.get(key) === socket) this.#open.delete(key);
  }
}
