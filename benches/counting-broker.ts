// The remote broker of the bridge benchmark. It acknowledges and counts messages, and forwards none.
// The last four bytes of a payload are the message number.

import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';

const [CONNECT, PUBLISH, UNSUBSCRIBE, PINGREQ] = [1, 3, 10, 12];

export class CountingBroker {
  readonly port: number;
  /** The delay of every response, which simulates a slow network. */
  roundTripMs = 0;
  readonly #arrived = new Set<number>();
  readonly #sockets = new Set<Socket>();
  #server: Server | undefined;
  #hasConnected = false;
  #waiters: (() => void)[] = [];

  constructor(port: number) {
    this.port = port;
  }

  /** The number of distinct messages received. */
  get arrived(): number {
    return this.#arrived.size;
  }

  async open(): Promise<void> {
    this.#server = createServer({ noDelay: true }, (socket) => this.#serve(socket));
    this.#server.listen(this.port, '127.0.0.1');
    await once(this.#server, 'listening');
  }

  async close(): Promise<void> {
    const server = this.#server;
    if (server === undefined) return;
    this.#server = undefined;
    const closed = once(server, 'close');
    server.close();
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  /** Resolves when a bridge has connected. */
  async connected(): Promise<void> {
    while (!this.#hasConnected) await this.#nextChunk();
  }

  /** Resolves when `count` distinct messages have arrived. */
  async until(count: number): Promise<void> {
    while (this.arrived < count) await this.#nextChunk();
  }

  #nextChunk(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  #serve(socket: Socket): void {
    if (this.#server === undefined) {
      socket.destroy(); // it was accepted before the server closed
      return;
    }
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket)).on('error', () => {});
    let version = 4;
    let read: Buffer = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      read = read.length === 0 ? chunk : Buffer.concat([read, chunk]);
      const responses: number[] = [];
      let at = 0;
      for (let body = bodyOf(read, at); body !== undefined; body = bodyOf(read, at)) {
        const type = read.readUInt8(at) >> 4;
        at = body.end;
        if (type === CONNECT) {
          version = read.readUInt8(body.start + 6) & 0x7f;
          this.#hasConnected = true;
          responses.push(...(version === 5 ? [0x20, 3, 0, 0, 0] : [0x20, 2, 0, 0]));
        } else if (type === UNSUBSCRIBE) {
          const id = [read.readUInt8(body.start), read.readUInt8(body.start + 1)];
          responses.push(...(version === 5 ? [0xb0, 4, ...id, 0, 0] : [0xb0, 2, ...id]));
        } else if (type === PINGREQ) responses.push(0xd0, 0);
        else if (type === PUBLISH) {
          const topicEnd = body.start + 2 + read.readUInt16BE(body.start);
          this.#arrived.add(read.readUInt32BE(body.end - 4));
          responses.push(0x40, 2, read.readUInt8(topicEnd), read.readUInt8(topicEnd + 1));
        }
      }
      read = read.subarray(at);
      const bytes = Buffer.from(responses);
      if (this.roundTripMs === 0) socket.write(bytes);
      else setTimeout(() => socket.write(bytes), this.roundTripMs);
      const waiters = this.#waiters;
      this.#waiters = [];
      for (const wake of waiters) wake();
    });
  }
}

/** Returns the bounds of the packet body, or undefined if the packet at `from` is incomplete. */
function bodyOf(read: Buffer, from: number): { readonly start: number; readonly end: number } | undefined {
  let length = 0;
  for (let at = from + 1, shift = 0; at < read.length; at++, shift += 7) {
    const byte = read.readUInt8(at);
    length |= (byte & 0x7f) << shift;
    if (byte >= 0x80) continue;
    const end = at + 1 + length;
    return end <= read.length ? { start: at + 1, end } : undefined;
  }
  return undefined;
}
