// An in-memory connection between two brokers in one process. Writes are delivered in a later event-loop iteration.

import { WrittenBytes } from '@robustmq/stdx/internal/payloads';
import type { ClientTransport, TransportReceiver } from '../network/transport/transport.js';
import { MEMORY_PEER } from './memory-transport.js';

/** Returns both ends of a connection. */
export function transportPair(later: (deliver: () => void) => void): readonly [ClientTransport, ClientTransport] {
  const one = new TransportEnd(later);
  const other = new TransportEnd(later);
  one.peerEnd = other;
  other.peerEnd = one;
  return [one, other];
}

class TransportEnd implements ClientTransport {
  readonly kind = 'memory';
  readonly peer = MEMORY_PEER;
  readonly pendingBytes = 0;
  readonly unsentBytes = 0;
  peerEnd: TransportEnd | undefined;
  readonly #later: (deliver: () => void) => void;
  #receiver: TransportReceiver | undefined;
  #state: 'open' | 'closed' = 'open';
  /** Bytes received before open() was called. */
  #early: Buffer[] = [];
  readonly #written = new WrittenBytes();

  constructor(later: (deliver: () => void) => void) {
    this.#later = later;
  }

  open(receiver: TransportReceiver): void {
    this.#receiver = receiver;
    for (const bytes of this.#early.splice(0)) this.#later(() => this.#receiver?.onBytes(bytes));
    if (this.#state === 'closed') this.#later(() => this.#gone());
  }

  write(bytes: Buffer): void {
    if (this.#state !== 'open') return;
    this.#written.add(bytes);
    this.#later(() => this.peerEnd?.receive(bytes));
  }

  writeAll(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.#written.add(chunk);
    this.write(Buffer.concat(chunks)); // one write arrives in one piece
  }

  receive(bytes: Buffer): void {
    if (this.#receiver === undefined) this.#early.push(bytes);
    else this.#receiver.onBytes(bytes);
  }

  pause(): void {}

  resume(): void {}

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#later(() => {
      this.#gone();
      this.peerEnd?.destroy();
      this.#written.close();
    });
  }

  #gone(): void {
    const receiver = this.#receiver;
    this.#receiver = undefined;
    receiver?.onClose('closed');
  }
}
