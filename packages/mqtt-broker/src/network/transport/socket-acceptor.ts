// Accepts all sockets of a listener: counts them, strips PROXY headers, and passes them to an inner server that does
// not listen itself.
//
//   - A connection from a trusted address must start with a header, otherwise it is closed. A header from any other
//     address is treated as client data, which is invalid in every supported protocol.
//   - Reading the header has a timeout and a size limit. The inner server receives the socket only afterwards.
//   - A client is local only if its proxy is also local, because 127.0.0.1 behind a remote proxy is the proxy's
//     machine.
//   - A socket over the connection limit is destroyed immediately.
//   - A TLS socket always waits for its ClientHello. Node sizes the input buffer of a TLS connection by the first read:
//     64 KiB if it reads from the socket, but only the size of the bytes that the socket has already buffered.

import { Server as HttpServer } from 'node:http';
import { createServer, type Server, Socket } from 'node:net';
import { TLSSocket, Server as TlsServer } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { type ProxyHeader, parseProxyHeader, type Source } from '@robustmq/stdx/proxy-header';
import type { LoginBackpressure } from '../../limits/login-backpressure.js';
import type { LoginAllowance } from '../../limits/login-pacer.js';
import type { OpenSocketLimiter } from '../../limits/open-socket-limiter.js';
import type { RefusalLog } from '../../limits/refused-connection-log.js';
import { AcceptThrottle, type OnThrottle } from './accept-throttle.js';
import { AdmissionQueue } from './admission-queue.js';
import { holdSocket, ignoreError } from './hold-socket.js';
import { acceptDirectly } from './libuv-tcp-transport.js';
import { listeningSocketOf } from './listening-socket.js';
import { SlowHandshakes } from './slow-handshakes.js';
import { refusedHandshakes } from './tls-handshake-errors.js';
import { type ClientTransport, type PeerAddress, plainAddress, scopeOf } from './transport.js';
import type { TrustedAddressSet } from './trusted-address-set.js';

type ReadHeader = Extract<ProxyHeader, { readonly kind: 'header' }>;

/** The share of the connect timeout after which a TLS client yields. Password checks make a long queue normal there. */
const TLS_YIELD_AFTER = 0.7;
/** The same without TLS: a second by default, which leaves even an impatient client time for its login. */
const PLAIN_YIELD_AFTER = 0.1;
/** Enough to accept several batches of sockets, and less than one batch of handshakes takes. */
const ACCEPTING_MS_MAX = 5;

export interface SocketAcceptorOptions {
  readonly sockets: OpenSocketLimiter;
  readonly allowance?: LoginAllowance | undefined;
  /** Delays only TLS handshakes. Other clients cost little before their password is checked. */
  readonly backpressure?: LoginBackpressure | undefined;
  /** Whether other processes listen on the same port. Default: false. */
  readonly isPortShared?: boolean;
  readonly onThrottle?: OnThrottle | undefined;
  /** Load balancers that send a PROXY header. */
  readonly trusted: TrustedAddressSet;
  /** Whether to trust client certificates that a load balancer has verified. */
  readonly certificates: 'ignored' | 'trusted';
  /** Timeout for receiving the complete header, in milliseconds. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly refusals: RefusalLog;
}

export class SocketAcceptor {
  /** The listening server. */
  readonly server: Server;
  /** A server for an optional second address. */
  readonly second: Server;
  readonly #handOver: (socket: Socket) => void;
  readonly #options: SocketAcceptorOptions;
  readonly #queue: AdmissionQueue;
  /** The client addresses from PROXY headers. */
  readonly #peers = new WeakMap<Socket, PeerAddress>();
  #inheritsNoDelay = false;

  /** `inner` is the TCP, TLS or HTTP server, which must not be listening. */
  constructor(inner: Server, options: SocketAcceptorOptions & { readonly allowHalfOpen: boolean }) {
    assert(!inner.listening, 'the inner server must not listen');
    this.#options = options;
    const throttle = new AcceptThrottle(options.clock, () => listeningSocketOf(this.server, options), options);
    this.#queue = admissionQueueFor(inner, options, throttle);
    this.#handOver = inner instanceof TlsServer ? this.#tlsHandOver(inner) : this.#plainHandOver(inner);
    const { sockets, trusted } = options;
    inner.emit('listening'); // starts an HTTP server's request timeouts
    const { allowHalfOpen } = options;
    const take = (socket: Socket): void => {
      const address = plainAddress(socket.remoteAddress);
      // A socket has no address if it was reset before accept, as by a health check. It is closed, because only the
      // address shows whether to expect a PROXY header.
      if (address === '' && !trusted.isEmpty) {
        socket.destroy();
        return;
      }
      if (sockets.admit(socket, address) === 'full') return;
      if (trusted.has(address)) this.#readHeader(socket);
      else this.#handOver(socket);
    };
    this.second = createServer({ allowHalfOpen, noDelay: true }, take);
    this.server = createServer({ allowHalfOpen }, (socket) => {
      if (!this.#inheritsNoDelay) socket.setNoDelay(true);
      take(socket);
    });
    this.server.on('listening', () => {
      this.#inheritsNoDelay = setInheritedNoDelay(this.server);
    });
  }

  /** Passes plain TCP connections to `accept` without a net.Socket, where supported. The server must be listening. */
  acceptDirectly(accept: (transport: ClientTransport) => void): void {
    const { sockets, trusted, refusals } = this.#options;
    const isProxy = (host: string): boolean => trusted.has(host);
    const admission = { queue: this.#queue, refusals };
    if (this.#inheritsNoDelay) acceptDirectly(this.server, { sockets, accept, isProxy, admission });
  }

  /** Stops listening, and closes the sockets that wait for admission. Resolves when all connections have ended. */
  async close(): Promise<void> {
    this.#queue.close();
    await closed(this);
  }

  /** Returns the client address of an accepted socket, even after it has closed. */
  peerOf(socket: Socket): PeerAddress {
    const accepted = acceptedSocketOf(socket);
    if (accepted === undefined) return { ...peerOfSocket(socket), scope: 'remote' }; // it may be proxied
    return this.#peers.get(accepted) ?? peerOfSocket(accepted);
  }

  readonly #onRefused = (socket: Socket, why: string): void =>
    this.#options.refusals.log({ address: this.peerOf(socket).address }, why);

  #plainHandOver(inner: Server): (socket: Socket) => void {
    const start = (socket: Socket): void => void inner.emit('connection', socket);
    const protocol = inner instanceof HttpServer ? 'http' : 'mqtt';
    const deps = { queue: this.#queue, start, onRefused: this.#onRefused, protocol } as const;
    return (socket) => (this.#queue.admitsAtOnce() ? start(socket) : holdSocket(socket, deps));
  }

  #tlsHandOver(inner: TlsServer): (socket: Socket) => void {
    const { clock, timeoutMs, trusted } = this.#options;
    const onRefused = this.#onRefused;
    const slow = new SlowHandshakes({ clock, timeoutMs, onRefused });
    // Without its PROXY header, a client would be judged by the address of the proxy.
    inner.prependListener('secureConnection', (socket) => {
      if (acceptedSocketOf(socket) === undefined && trusted.has(plainAddress(socket.remoteAddress)))
        refusedHandshakes.set(socket, 'TCP_SOCKET_UNKNOWN');
    });
    inner.on('secureConnection', (socket) => slow.onFinished(acceptedSocketOf(socket) ?? socket));
    const start = (socket: Socket): void => {
      slow.onStarted(socket);
      inner.emit('connection', socket);
    };
    const deps = { queue: this.#queue, start, onRefused, protocol: 'tls' } as const;
    return (socket) => holdSocket(socket, deps);
  }

  #readHeader(socket: Socket): void {
    const { clock, timeoutMs } = this.#options;
    let read: Buffer = Buffer.alloc(0);
    const timer = clock.setTimer(timeoutMs, () =>
      this.#refuse(socket, 'it did not arrive in time (mqtt.limits.connect_timeout)'),
    );
    const onReadable = (): void => {
      for (let chunk = take(socket); chunk !== undefined; chunk = take(socket)) {
        read = read.length === 0 ? chunk : Buffer.concat([read, chunk]);
      }
      const header = parseProxyHeader(read);
      if (header.kind === 'incomplete') return;
      settled();
      assert(header.kind !== 'header' || header.length <= read.length, 'a parsed header must be complete');
      if (header.kind === 'malformed') this.#refuse(socket, header.why);
      else this.#pass(socket, header, read.subarray(header.length));
    };
    const onGone = (): void => {
      settled();
      socket.destroy();
    };
    const settled = (): void => {
      timer.cancel();
      socket.off('readable', onReadable).off('close', onGone).off('end', onGone);
    };
    socket.on('error', ignoreError).on('readable', onReadable).on('close', onGone).on('end', onGone);
  }

  #pass(socket: Socket, { source, commonName }: ReadHeader, rest: Buffer): void {
    if (socket.destroyed) return;
    const peer = proxiedPeer(peerOfSocket(socket), source);
    const hasName = commonName !== undefined && this.#options.certificates === 'trusted';
    const certificate = hasName ? { commonName, alternativeNames: [], fingerprint: '' } : undefined;
    this.#peers.set(socket, certificate === undefined ? peer : { ...peer, certificate });
    if (rest.length > 0) socket.unshift(rest);
    this.#handOver(socket);
  }

  #refuse(socket: Socket, why: string): void {
    const address = plainAddress(socket.remoteAddress);
    this.#options.refusals.log({ address }, `a connection from a trusted proxy has no valid PROXY header: ${why}`);
    socket.destroy();
  }
}

function admissionQueueFor(inner: Server, options: SocketAcceptorOptions, throttle: AcceptThrottle): AdmissionQueue {
  const { clock, timeoutMs, allowance, backpressure } = options;
  const common = { clock, timeoutMs, allowance, throttle };
  if (inner instanceof TlsServer) {
    const yieldAfterMs = timeoutMs * TLS_YIELD_AFTER;
    return new AdmissionQueue({
      ...common,
      backpressure,
      yieldAfterMs,
      acceptingMsMax: ACCEPTING_MS_MAX,
      awaited: 'its TLS handshake',
    });
  }
  const awaited = inner instanceof HttpServer ? 'its WebSocket request' : 'its CONNECT';
  const acceptingMsMax = options.isPortShared ? 0 : ACCEPTING_MS_MAX;
  return new AdmissionQueue({ ...common, yieldAfterMs: timeoutMs * PLAIN_YIELD_AFTER, acceptingMsMax, awaited });
}

export type Servers = Pick<SocketAcceptor, 'server' | 'second'>;

/** Closes the servers and resolves when their connections have ended. */
export async function closed({ server, second }: Servers): Promise<void> {
  await Promise.all([server, second].map((one) => new Promise<void>((resolve) => one.close(() => resolve()))));
}

/** Returns the direct peer of a socket. */
export function peerOfSocket(socket: Socket): PeerAddress {
  const address = plainAddress(socket.remoteAddress);
  return { address, port: socket.remotePort ?? 0, scope: scopeOf(address) };
}

/** Returns the client behind a proxy. The client is local only if the proxy is also local. */
export function proxiedPeer(proxy: PeerAddress, source: Source | 'local' | 'unknown'): PeerAddress {
  if (source === 'local') return proxy;
  if (source === 'unknown') return { ...proxy, scope: 'remote' };
  const scope = proxy.scope === 'loopback' ? scopeOf(source.address) : 'remote';
  return { ...source, scope };
}

/**
 * Sets TCP_NODELAY on the listening socket and returns whether that succeeded. On Linux accepted sockets inherit the
 * option, which saves a system call per client. Node exposes the call only for sockets, but servers have the same
 * handle type.
 */
function setInheritedNoDelay(server: Server): boolean {
  const handle: unknown = Reflect.get(server, '_handle');
  if (process.platform !== 'linux' || typeof handle !== 'object' || handle === null) return false;
  const setNoDelay: unknown = Reflect.get(handle, 'setNoDelay');
  return typeof setNoDelay === 'function' && setNoDelay.call(handle, true) === 0;
}

function take(socket: Socket): Buffer | undefined {
  const chunk: Buffer | null = socket.read();
  return chunk ?? undefined;
}

/**
 * Returns the TCP socket under a TLS socket. Node has no public API for this. The TCP socket caches its address,
 * whereas a destroyed TLS socket has none.
 */
export function acceptedSocketOf(socket: Socket): Socket | undefined {
  if (!(socket instanceof TLSSocket)) return socket;
  const accepted: unknown = Reflect.get(socket, '_parent');
  return accepted instanceof Socket ? accepted : undefined;
}
