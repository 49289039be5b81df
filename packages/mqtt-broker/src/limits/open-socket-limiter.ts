// Tracks and limits a broker's open client sockets across all listeners.
//
// A socket counts as soon as it is accepted, including during the TLS handshake, WebSocket upgrade or PROXY header. It
// already uses a file descriptor then, and the journal needs descriptors too.

import { assert } from '@robustmq/stdx/assert';
import { ChurnSet } from '@robustmq/stdx/churn-map';

interface Closable {
  destroy(): unknown;
}

type OnRefused = (address: string, limit: 'connections' | 'resident_memory') => void;

export class OpenSocketLimiter {
  readonly socketsMax: number;
  readonly #onRefused: OnRefused;
  readonly #memoryCapacity: () => number;
  readonly #open = new ChurnSet<Closable>();
  /** One `close` listener shared by all sockets. `this` is the socket. */
  readonly #onClose: (this: Closable) => void;

  /** `onRefused` is called for each socket that exceeds `socketsMax`, or the number that fits into the memory. */
  constructor(socketsMax: number, onRefused: OnRefused, memoryCapacity = (): number => Number.POSITIVE_INFINITY) {
    const open = this.#open;
    this.socketsMax = socketsMax;
    this.#onRefused = onRefused;
    this.#memoryCapacity = memoryCapacity;
    this.#onClose = function (this: Closable) {
      open.delete(this);
    };
  }

  /**
   * Registers a socket, or destroys it if the limit is reached. The caller must call leave() for a registered socket.
   */
  enter(socket: Closable, address: string): 'entered' | 'full' {
    const { size } = this.#open;
    if (size >= this.socketsMax || size >= this.#memoryCapacity()) {
      this.#onRefused(address, size >= this.socketsMax ? 'connections' : 'resident_memory');
      socket.destroy();
      return 'full';
    }
    assert(!this.#open.has(socket), 'a socket must be added only once');
    this.#open.add(socket);
    assert(this.#open.size <= this.socketsMax, 'open sockets must stay within the limit');
    return 'entered';
  }

  get size(): number {
    return this.#open.size;
  }

  leave(socket: Closable): void {
    this.#open.delete(socket);
  }

  /** Like `enter()`, but unregisters the socket automatically when it closes. */
  admit(
    socket: Closable & { on(event: 'close', listener: (this: Closable) => void): unknown },
    address: string,
  ): 'entered' | 'full' {
    const outcome = this.enter(socket, address);
    if (outcome === 'entered') socket.on('close', this.#onClose);
    return outcome;
  }

  /** Destroys the remaining sockets. Call this after all clients have disconnected, to abort unfinished handshakes. */
  close(): void {
    for (const socket of this.#open) socket.destroy();
  }
}
