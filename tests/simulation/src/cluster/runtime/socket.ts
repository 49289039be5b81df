// net.Socket on a simulated connection.

import type { AddressInfo } from 'node:net';
import { Duplex } from 'node:stream';
import { crc32 } from 'node:zlib';
import type { Route } from '../../brokers/sim-network.js';
import type { SimSocket } from '../../brokers/sim-socket.js';
import type { SimProcess } from './machine.js';
import { systemError } from './runtime.js';
import { Timeout } from './timers-module.js';

type Done = (error?: Error | null) => void;

const OPENING_BYTES = 256;

interface Endpoints {
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string;
  readonly remotePort: number;
}

export class Socket extends Duplex {
  readonly #owner: SimProcess;
  #wire: SimSocket | undefined;
  #idle: Timeout | undefined;
  /** Continues a write that waits for the connection, or for room in its buffer. */
  #blocked: (() => void) | undefined;
  /** Whether a firewall rejects its packets. */
  isRejected = (): boolean => false;
  /** Undefined on the side that has accepted the connection. */
  route: Route | undefined;
  /** Set by node:http. */
  declare readonly parser?: { close(): void } | null;
  connecting = true;
  bytesRead = 0;
  bytesWritten = 0;
  localAddress: string | undefined;
  localPort: number | undefined;
  readonly remoteFamily = 'IPv4';

  constructor(owner: SimProcess, { allowHalfOpen = false }: { readonly allowHalfOpen?: boolean | undefined }) {
    super({ allowHalfOpen });
    this.#owner = owner;
    owner.cleanups.add(this.#closeParser);
  }

  attach(wire: SimSocket, endpoints: Endpoints): void {
    const owner = this.#owner;
    Object.assign(this, endpoints, { connecting: false });
    this.#wire = wire;
    const onEnd = () => owner.enter(() => this.destroyed || this.push(null));
    wire.open({
      onBytes: (bytes) =>
        owner.enter(() => {
          this.bytesRead += bytes.length;
          this.#idle?.refresh();
          if (!this.push(Buffer.from(bytes))) wire.pause(); // a process owns what it reads, and may change it
        }),
      onDrain: () => owner.enter(() => this.#unblock()),
      onEnd,
      onClose: () => {
        onEnd();
        owner.enter(() => this.#unblock());
      },
    });
    this.#unblock();
  }

  override _read(): void {
    this.#wire?.resume();
  }

  override _writev(chunks: { chunk: Buffer }[], done: Done): void {
    const wire = this.#wire;
    if (!this.#owner.isRunning) return;
    if (wire === undefined || (wire.isOpen && wire.pendingBytes > 0)) this.#blocked = () => this._writev(chunks, done);
    else if (!wire.isOpen) done(systemError('EPIPE', 'write'));
    else if (this.isRejected()) done(systemError('ECONNRESET', 'write'));
    else {
      for (const { chunk } of chunks) {
        this.#owner.machine.runtime.world.note(crc32(chunk));
        if (this.route && this.bytesWritten < OPENING_BYTES)
          this.route.opening = (this.route.opening ?? '') + chunk.toString('latin1', 0, OPENING_BYTES);
        this.bytesWritten += chunk.length;
        if (chunk.length > 0) wire.write(Buffer.from(chunk)); // as the kernel does, before the callback
      }
      this.#idle?.refresh();
      done();
    }
  }

  override _final(done: Done): void {
    if (this.#wire === undefined) this.#blocked = () => this._final(done);
    else {
      this.#wire.end();
      done();
    }
  }

  override _destroy(error: Error | null, done: Done): void {
    this.connecting = false;
    this.#idle?.close();
    this.#wire?.destroy();
    this.#owner.cleanups.delete(this.#closeParser);
    done(error);
  }

  setTimeout(idleMs: number | undefined, listener?: () => void): this {
    this.#idle?.close();
    this.#idle = idleMs ? new Timeout(this.#owner, 'timeout', idleMs, () => this.emit('timeout')) : undefined;
    return listener ? this.once('timeout', listener) : this;
  }

  address(): Partial<AddressInfo> {
    return { address: this.localAddress ?? '', port: this.localPort ?? 0, family: 'IPv4' };
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  resetAndDestroy(): this {
    return this.destroy();
  }

  /** An HTTP parser is native, and would keep the whole run in memory. */
  readonly #closeParser = (): void => {
    const { parser } = this;
    if (parser) process.nextTick(() => parser.close());
  };

  #unblock(): void {
    const blocked = this.#blocked;
    this.#blocked = undefined;
    blocked?.();
  }
}

for (const name of ['setNoDelay', 'setKeepAlive', 'ref', 'unref'])
  Reflect.set(Socket.prototype, name, function (this: Socket) {
    return this;
  });
