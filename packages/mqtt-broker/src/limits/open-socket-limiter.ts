// Tracks and limits a broker's open client sockets across all listeners.
//
// A socket counts as soon as it is accepted, including during the TLS handshake, WebSocket upgrade or PROXY header. It
// already uses a file descriptor then, and the journal needs descriptors too.

import { assert } from '@robustmq/stdx/assert';
import { ChurnSet } from '@robustmq/stdx/churn-map';

interface Closable {
  destroy(): unknown;
}

export class OpenSocketLimiter {
  readonly socketsMax: number;
  readonly #onRefused: (address: string) => void;
  readonly #open = new ChurnSet<Closable>();
  /** One `close` listener shared by all sockets. `this` is the socket. */
  readonly #onClose: (this: Closable) => void;

  /** `onRefused` is called for each socket that exceeds the limit. */
  constructor(socketsMax: number, onRefused: (address: string) => void) {
    const open = this.#open;
    this.socketsMax = socketsMax;
    this.#onRefused = onRefused;
    this.#onClose = function (this: Closable) {
      open.delete(this);
    };
  }

  /**
   * Registers a socket, or destroys it if the limit is reached. The caller must call leave() for a registered socket.
   */
  enter(socket: Closable, address: string): 'entered' | 'full' {
    if (this.#open.size >= this.socketsMax) {
      this.#onRefused(address);
      socket.destroy();
      return 'full';
    }
    assert(!this.#open.has(socket), 'a socket must be added only once');
    this.#open.add(socket);
    assert(this.#open.size <= this.socketsMax, 'open sockets must stay within the limit');
    return 'entered';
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
