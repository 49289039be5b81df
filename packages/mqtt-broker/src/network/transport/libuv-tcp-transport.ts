// Plain TCP connections on libuv's handle, without a net.Socket.
//
// A net.Socket accounts for a third of the cost of a CONNECT, and a sixth of the cost of a small message. It builds a
// Duplex per connection, and allocates 64 KiB per read and a request object per write. This file is the only one that
// uses Node's internal stream binding. Where that is unavailable, StreamTransport serves the connection.

import type { Server } from 'node:net';
import { getSystemErrorName } from 'node:util';
import { assert } from '@robustmq/stdx/assert';
import type { OpenSocketLimiter } from '../../limits/open-socket-limiter.js';
import type { RefusalLog } from '../../limits/refused-connection-log.js';
import { containsPublish } from '../../protocol/contains-publish.js';
import type { AdmissionQueue, Place } from './admission-queue.js';
import { internalBinding } from './internal-binding.js';
import {
  type ClientTransport,
  isPeerLost,
  type Liveness,
  type PeerAddress,
  plainAddress,
  scopeOf,
  type TransportReceiver,
} from './transport.js';

/** A paused connection continues reading up to this size, so that it detects when the peer closes. */
const PAUSED_BYTES_MAX = 16 * 1024;
const UV_EOF = -4095;

interface Request {
  oncomplete?: (status: number) => void;
  /** Protects the buffers from garbage collection while libuv writes them. */
  chunks?: readonly Buffer[];
}

/** Methods that return a number return 0 or a negative errno. */
interface TcpHandle {
  transport?: DirectTransport;
  onread: (this: TcpHandle) => void;
  readonly writeQueueSize: number;
  getpeername(result: { address: string; port: number }): number;
  getsockname(result: { address?: string }): number;
  useUserBuffer(buffer: Buffer): void;
  readStart(): number;
  readStop(): number;
  writeBuffer(request: Request, bytes: Buffer): number;
  writev(request: Request, chunks: readonly Buffer[], allBuffers: true): number;
  setKeepAlive(enable: boolean, delaySeconds: number): number;
  shutdown(request: Request): number;
  close(onClosed?: () => void): void;
}

interface StreamBinding {
  readonly WriteWrap: new () => Request;
  readonly ShutdownWrap: new () => Request;
  /** Holds the result of the latest read or write, at the two indexes below. */
  readonly streamBaseState: Int32Array;
  readonly kReadBytesOrError: number;
  readonly kLastWriteWasAsync: number;
}

/** State that all connections share. The request is replaced only when libuv retains it for a partial write. */
interface SharedIo extends StreamBinding {
  readonly readBuffer: Buffer;
  writeRequest: Request;
}

let sharedIo: SharedIo | undefined;

function openSharedIo(): SharedIo | undefined {
  const binding = internalBinding<StreamBinding>('stream_wrap');
  if (binding?.streamBaseState?.[binding.kLastWriteWasAsync] === undefined) return undefined;
  const { WriteWrap, ShutdownWrap, streamBaseState, kReadBytesOrError, kLastWriteWasAsync } = binding;
  sharedIo ??= {
    WriteWrap,
    ShutdownWrap,
    streamBaseState,
    kReadBytesOrError,
    kLastWriteWasAsync,
    readBuffer: Buffer.allocUnsafeSlow(64 * 1024),
    writeRequest: new WriteWrap(),
  };
  return sharedIo;
}

/** `close()` of a net.Server waits until this count is zero. */
interface CountingServer extends Server {
  _connections?: number;
  _emitCloseIfDrained?(): void;
}

export interface DirectAcceptDeps {
  readonly sockets: OpenSocketLimiter;
  /** Whether connections from this address start with a PROXY header, which only the stream path parses. */
  readonly isProxy: (address: string) => boolean;
  readonly accept: (transport: ClientTransport) => void;
  /** Default: no socket waits. */
  readonly admission?: { readonly queue: AdmissionQueue; readonly refusals: RefusalLog };
}

/** Makes a listening server accept direct transports. Returns false, and changes nothing, where that is unsupported. */
export function acceptDirectly(server: CountingServer, deps: DirectAcceptDeps): boolean {
  const { sockets, isProxy, accept, admission } = deps;
  const io = openSharedIo();
  const listening: object = Object(Reflect.get(server, '_handle'));
  const acceptSocket: unknown = Reflect.get(listening, 'onconnection');
  if (io === undefined || typeof acceptSocket !== 'function' || server._emitCloseIfDrained === undefined) return false;
  const onClosed = (transport: DirectTransport): void => {
    sockets.leave(transport);
    server._connections = (server._connections ?? 1) - 1;
    server._emitCloseIfDrained?.();
  };
  const remote = { address: '', port: 0 };
  return Reflect.set(listening, 'onconnection', (status: number, handle: TcpHandle) => {
    const address = status === 0 && handle.getpeername(remote) === 0 ? plainAddress(remote.address) : undefined;
    if (address === undefined || isProxy(address)) {
      acceptSocket.call(listening, status, handle);
      return;
    }
    server._connections = (server._connections ?? 0) + 1;
    const peer = { address, port: remote.port, scope: scopeOf(address) };
    const transport = new DirectTransport(handle, peer, io, onClosed);
    if (sockets.enter(transport, address) === 'full') return;
    if (admission === undefined || admission.queue.admitsAtOnce()) {
      accept(transport);
      return;
    }
    const close = (why?: string): void => {
      if (why !== undefined) admission.refusals.log({ address }, why);
      transport.destroy();
    };
    transport.hold(admission.queue.add({ start: () => accept(transport), close }));
  });
}

function onRead(this: TcpHandle): void {
  this.transport?.onRead();
}

class DirectTransport implements ClientTransport {
  readonly kind = 'tcp';
  readonly peer: PeerAddress;
  pendingBytes = 0;
  readonly #handle: TcpHandle;
  readonly #io: SharedIo;
  readonly #onClosed: (transport: DirectTransport) => void;
  #receiver: TransportReceiver | undefined;
  /** `stopped`: paused with a full buffer. `eof`: the peer has closed, and the receiver has not been notified yet. */
  #input: 'reading' | 'stopped' | 'eof' | 'ended' = 'reading';
  /** `failed`: a write has shown that the peer is lost, and the remaining input is being read. */
  #output: 'open' | 'failed' | 'ending' | 'ended' | 'destroyed' = 'open';
  /** The error of that write. */
  #failure: string | undefined;
  #isPaused = false;
  /** Bytes read while paused. */
  #unread: Buffer | undefined;
  /** Chunks that follow the write in progress, and their size. Undefined when no write is in progress. */
  #queued: Buffer[] | undefined;
  #queuedBytes = 0;
  /** Set from hold() until open(). */
  #place: Place | undefined;

  constructor(handle: TcpHandle, peer: PeerAddress, io: SharedIo, onClosed: (transport: DirectTransport) => void) {
    this.#handle = handle;
    this.peer = peer;
    this.#io = io;
    this.#onClosed = onClosed;
  }

  get localAddress(): string {
    const local: { address?: string } = {};
    this.#handle.getsockname(local);
    return plainAddress(local.address);
  }

  get unsentBytes(): number {
    return this.#queued === undefined ? 0 : this.#queuedBytes + this.#handle.writeQueueSize;
  }

  open(receiver: TransportReceiver): void {
    assert(this.#receiver === undefined, 'a transport must be opened only once');
    this.#receiver = receiver;
    if (this.#output === 'destroyed') return;
    if (this.#place === undefined) this.#startReading();
    else this.resume();
    this.#place = undefined;
  }

  /** Buffers the input until open(), and leaves the queue if the client gives up. */
  hold(place: Place): void {
    this.#place = place;
    this.pause();
    this.#startReading();
  }

  #startReading(): void {
    const handle = this.#handle;
    handle.transport = this;
    handle.onread = onRead;
    handle.useUserBuffer(this.#io.readBuffer);
    this.#check('read', handle.readStart());
  }

  admitted({ probeSeconds }: Liveness): void {
    if (probeSeconds > 0 && this.#output !== 'destroyed') this.#handle.setKeepAlive(true, probeSeconds);
  }

  onRead(): void {
    const { streamBaseState, kReadBytesOrError, readBuffer } = this.#io;
    const result = streamBaseState[kReadBytesOrError] ?? 0;
    if (result > 0) {
      const chunk = Buffer.allocUnsafe(result);
      readBuffer.copy(chunk, 0, 0, result);
      if (this.#isPaused || this.#unread !== undefined) this.#buffer(chunk);
      else this.#receiver?.onBytes(chunk);
    } else if (result === UV_EOF) {
      this.#input = 'eof';
      if (this.#output === 'failed') this.destroy();
      else if (this.#place === undefined) this.#deliverBuffered();
      else if (this.#unread === undefined || !containsPublish(this.#unread)) this.destroy();
    } else this.#check('read', result);
  }

  #buffer(chunk: Buffer): void {
    this.#unread = this.#unread === undefined ? chunk : Buffer.concat([this.#unread, chunk]);
    if (this.#unread.length >= PAUSED_BYTES_MAX) this.stopReading();
    this.#place?.onBytes({ hasPublish: containsPublish(this.#unread) });
  }

  stopReading(): void {
    if (this.#input !== 'reading' || this.#output === 'destroyed') return;
    this.#input = 'stopped';
    this.#handle.readStop();
  }

  #deliverBuffered(): void {
    const unread = this.#unread;
    if (unread !== undefined) {
      if (this.#isPaused || this.#output === 'destroyed') return;
      this.#unread = undefined;
      this.#receiver?.onBytes(unread);
    }
    if (this.#output === 'destroyed') return;
    if (this.#input === 'stopped') {
      this.#input = 'reading';
      this.#check('read', this.#handle.readStart());
    } else if (this.#input === 'eof') {
      this.#input = 'ended';
      if (this.#output === 'ended') this.destroy();
      this.#receiver?.onEnd();
    }
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#unread !== undefined || this.#input === 'stopped') process.nextTick(() => this.#deliverBuffered()); // the receiver is not reentrant
  }

  write(bytes: Buffer): void {
    if (this.#output !== 'open') return;
    if (this.#queued !== undefined) this.writeAll([bytes]);
    else if (this.#isInProgress(this.#handle.writeBuffer(this.#io.writeRequest, bytes))) this.#awaitWrite([bytes]);
  }

  writeAll(chunks: readonly Buffer[]): void {
    if (this.#output !== 'open' || chunks.length === 0) return;
    if (this.#queued === undefined) {
      this.#writev(chunks);
      return;
    }
    for (const chunk of chunks) {
      this.#queued.push(chunk);
      this.#queuedBytes += chunk.length;
      this.pendingBytes += chunk.length;
    }
  }

  #writev(chunks: readonly Buffer[]): void {
    if (this.#isInProgress(this.#handle.writev(this.#io.writeRequest, chunks, true))) this.#awaitWrite([...chunks]);
  }

  #isInProgress(status: number): boolean {
    const { streamBaseState, kLastWriteWasAsync } = this.#io;
    if (status === 0) return streamBaseState[kLastWriteWasAsync] !== 0;
    this.#io.writeRequest = new this.#io.WriteWrap(); // a failed request cannot be reused
    return this.#check('write', status);
  }

  #awaitWrite(chunks: readonly Buffer[]): void {
    const request = this.#io.writeRequest;
    this.#io.writeRequest = new this.#io.WriteWrap();
    request.chunks = chunks;
    request.oncomplete = (status) => this.#onWritten(status);
    this.#queued = [];
    for (const { length } of chunks) this.pendingBytes += length;
  }

  #onWritten(status: number): void {
    if (this.#output === 'destroyed' || !this.#check('write', status)) return;
    const queued = this.#queued ?? [];
    this.#queued = undefined;
    this.#queuedBytes = 0;
    this.pendingBytes = 0;
    if (queued.length > 0) this.#writev(queued);
    if (this.pendingBytes > 0) return;
    if (this.#output === 'ending') this.#shutDown();
    else if (this.#output === 'open') this.#receiver?.onDrain();
  }

  end(): void {
    if (this.#output === 'failed') this.destroy();
    if (this.#output !== 'open') return;
    this.#output = 'ending';
    if (this.#queued === undefined) this.#shutDown();
  }

  #shutDown(): void {
    const request = new this.#io.ShutdownWrap();
    request.oncomplete = () => {
      if (this.#output === 'destroyed') return;
      this.#output = 'ended';
      if (this.#input === 'ended') this.destroy();
    };
    if (this.#input === 'ended') this.destroy();
    else this.#check('shutdown', this.#handle.shutdown(request));
  }

  /**
   * Closes without a half-close first, which saves a system call and an event. The kernel still delivers the bytes that
   * it has accepted.
   */
  leave(): void {
    if (this.#queued === undefined) this.destroy();
    else this.end();
  }

  destroy(cause = this.#failure ?? 'the socket is closed'): void {
    if (this.#output === 'destroyed') return;
    this.#output = 'destroyed';
    this.#queued = undefined;
    this.#place?.leave();
    this.#handle.close(() => {
      const receiver = this.#receiver;
      const unread = this.#unread;
      this.#receiver = undefined;
      this.#unread = undefined;
      this.pendingBytes = 0;
      this.#onClosed(this);
      if (unread !== undefined) receiver?.onBytes(unread); // may end with a DISCONNECT
      receiver?.onClose(cause);
    });
  }

  /** Returns whether a system call succeeded. If not, closes the connection, unless that would discard input. */
  #check(call: 'read' | 'write' | 'shutdown', status: number): boolean {
    if (status >= 0) return true;
    const code = getSystemErrorName(status);
    const mayHaveInput = this.#output === 'open' && (this.#input === 'reading' || this.#input === 'stopped');
    if (call === 'write' && isPeerLost(code) && mayHaveInput) this.#readRest(`${call} ${code}`);
    else this.destroy(`${call} ${code}`);
    return false;
  }

  /** The kernel keeps the input of a connection that was reset, until it is read or the socket is closed. */
  #readRest(failure: string): void {
    this.#output = 'failed';
    this.#failure = failure;
    this.#queued = undefined;
    // The receiver is not reentrant.
    process.nextTick(() => {
      if (this.#output !== 'failed') return;
      const unread = this.#unread;
      this.#unread = undefined;
      if (unread !== undefined) this.#receiver?.onBytes(unread);
      this.#deliverBuffered(); // restarts a stopped read, which can then reach the end
      this.#receiver?.onWriteFailed?.();
    });
  }
}
