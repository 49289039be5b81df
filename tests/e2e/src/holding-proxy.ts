// A TCP proxy that can hold back a large transfer, as a long link does. The receiver then renews no flow control window,
// so what the proxy collects is what the sender may have in flight.

import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { freePort } from './server-process.js';

/** Only transfers have reads of this size. */
const TRANSFER_BYTES_MIN = 16_384;

export class HoldingProxy implements AsyncDisposable {
  readonly address: string;
  readonly #server = createServer({ noDelay: true });
  readonly #sockets = new Set<Socket>();
  #hold: { readonly bytes: number; readonly onCollected: () => void } | undefined;
  readonly #held = new Map<Socket, Buffer[]>();

  private constructor(address: string) {
    this.address = address;
  }

  static async open(target: string): Promise<HoldingProxy> {
    const port = await freePort();
    const proxy = new HoldingProxy(`127.0.0.1:${port}`);
    proxy.#server.on('connection', (near) => {
      const far = connect({ host: '127.0.0.1', port: Number(target.split(':')[1]), noDelay: true });
      proxy.#forward(near, far);
      proxy.#forward(far, near);
    });
    await once(proxy.#server.listen(port, '127.0.0.1'), 'listening');
    return proxy;
  }

  /** Holds back all transfers until one direction of a connection has this many bytes in flight. */
  collect(bytes: number): Promise<void> {
    return new Promise((onCollected) => {
      this.#hold = { bytes, onCollected };
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server.close(), 'close');
  }

  #forward(from: Socket, to: Socket): void {
    this.#sockets.add(from);
    from.on('error', () => {}).on('close', () => to.destroySoon());
    from.on('data', (chunk: Buffer) => {
      const hold = this.#hold;
      if (hold === undefined || (chunk.length < TRANSFER_BYTES_MIN && !this.#held.has(to))) return void to.write(chunk);
      const chunks = [...(this.#held.get(to) ?? []), chunk];
      this.#held.set(to, chunks);
      if (chunks.reduce((sum, { length }) => sum + length, 0) < hold.bytes) return;
      for (const [socket, held] of this.#held) socket.write(Buffer.concat(held));
      this.#held.clear();
      this.#hold = undefined;
      hold.onCollected();
    });
  }
}
