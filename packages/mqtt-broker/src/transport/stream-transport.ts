import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { assert } from '@robustmq/stdx/assert';
import type { ClientTransport, Liveness, PeerAddress, TransportReceiver } from './transport.js';

const NOTHING = Buffer.alloc(0);

type StreamKind = 'tcp' | 'tls' | 'quic' | 'memory';

/**
 * A client's stream of bytes: a TCP or TLS socket, the stream of a QUIC connection, or one of the embedding program.
 *
 * The listeners of the socket are shared functions that find the transport through the socket, not closures: an idle
 * connection is paid for in every object it keeps.
 */
export class StreamTransport implements ClientTransport {
  readonly kind: StreamKind;
  readonly peer: PeerAddress;
  readonly #socket: Duplex;
  receiver: TransportReceiver | undefined;
  failure: string | undefined;

  constructor(socket: Duplex, kind: StreamKind, peer: PeerAddress) {
    this.#socket = socket;
    this.kind = kind;
    this.peer = peer;
  }

  get pendingBytes(): number {
    return this.#socket.writableLength;
  }

  get unsentBytes(): number {
    return unsentBytesOf(this.#socket);
  }

  open(receiver: TransportReceiver): void {
    assert(this.receiver === undefined, 'a transport is opened once');
    this.receiver = receiver;
    const socket: BoundSocket = this.#socket;
    socket[transportOf] = this;
    // The receiver ends our half: what came before the end may still have to be served and answered.
    socket.allowHalfOpen = true;
    socket.on('data', onData).on('end', onEnd).on('drain', onDrain).on('error', onError).on('close', onClose);
    if (socket.closed) onClose.call(socket); // it does not say so again to who listens now
  }

  admitted({ probeSeconds }: Liveness): void {
    startProbing(this.#socket, probeSeconds);
  }

  write(bytes: Buffer): void {
    // otherwise it is gone, and Node makes an error of each write
    if (this.receiver !== undefined) this.#socket.write(bytes);
  }

  writeAll(chunks: readonly Buffer[]): void {
    const socket = this.#socket;
    if (socket.destroyed) return; // Node makes an error with its stack of each write, which may be thousands
    socket.cork();
    for (const chunk of chunks) socket.write(chunk);
    socket.uncork(); // one writev
  }

  /** Node says `drain` above its high-water mark only: a write of nothing behind all others says it for less. */
  reportDrain(): void {
    if (this.#socket.writableNeedDrain) return;
    this.#socket.write(NOTHING, (error) => {
      if (!error) this.receiver?.onDrain(); // with one the socket is gone, and nothing has left
    });
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    this.#socket.end();
  }

  /**
   * A socket that has taken all bytes delivers them also when it is closed, for half of the system calls and events.
   */
  leave(): void {
    if (this.kind === 'tcp' && this.unsentBytes === 0) this.#socket.destroy();
    else this.#socket.end();
  }

  destroy(): void {
    const socket = this.#socket;
    socket.destroy();
    // A stream of the embedding program may never emit `close`, and the broker waits for that when it ends.
    if (this.kind === 'memory') queueMicrotask(() => onClose.call(socket));
  }
}

/** Turns TCP keepalive on, if the stream is a socket and `seconds` is not 0. */
export function startProbing(stream: Duplex, seconds: number): void {
  if (seconds > 0 && stream instanceof Socket) stream.setKeepAlive(true, seconds * 1000);
}

const transportOf = Symbol('transport');

interface BoundSocket extends Duplex {
  [transportOf]?: StreamTransport;
}

function onData(this: BoundSocket, chunk: Buffer): void {
  this[transportOf]?.receiver?.onBytes(chunk);
}

function onEnd(this: BoundSocket): void {
  this[transportOf]?.receiver?.onEnd();
}

function onDrain(this: BoundSocket): void {
  this[transportOf]?.receiver?.onDrain();
}

function onError(this: BoundSocket, error: Error): void {
  const transport = this[transportOf];
  if (transport) transport.failure = error.message || error.name; // errors of QUIC have no message
}

function onClose(this: BoundSocket): void {
  const transport = this[transportOf];
  if (transport === undefined) return;
  // Node reads on while a socket is paused, and does not hand that on any more: it may end with a DISCONNECT.
  const rest: Buffer | null = this.readableLength > 0 ? this.off('data', onData).read(this.readableLength) : null;
  if (rest !== null) transport.receiver?.onBytes(rest);
  transport.receiver?.onClose(transport.failure ?? 'the socket is closed');
  transport.receiver = undefined;
}

/**
 * Bytes in a socket's queue, and those of the write under way that the kernel has not taken. Node does not offer the
 * second number, but its own timeout of sockets uses it. Where it is missing, a large write is only seen to end.
 */
export function unsentBytesOf(socket: Duplex): number {
  const handle: unknown = Reflect.get(socket, '_handle');
  // The handle of TLS reports its encrypted buffer, which changes only when a write ends. Its parent is that of TCP.
  const queued: unknown = Object(Object(handle)._parent ?? handle).writeQueueSize;
  return socket.writableLength + (typeof queued === 'number' ? queued : 0);
}
