// The door that all sockets of a listener come through: it counts them, takes the PROXY header of load balancers off,
// and hands them on to a server that does not listen.
//
//   - A socket from a trusted address begins with a header or is closed. One from elsewhere is never asked for
//     one: a header it sends is the client's own bytes, and no packet of any protocol behind this listener.
//   - The header has a deadline and a bound; nobody else sees the socket before it is read.
//   - A client is on this machine only when the proxy is, too: 127.0.0.1 behind another machine is that machine.
//   - A socket beyond what the broker can hold is destroyed before it costs anything more.

import { createServer, type Server, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { OpenSockets } from '../limits/open-sockets.js';
import type { RefusalLog } from '../limits/refusal-log.js';
import { acceptDirectly } from './direct-tcp.js';
import { type ProxyHeader, parseProxyHeader, type Source } from './proxy-header.js';
import { acceptQuickly } from './quick-accept.js';
import { type ClientTransport, type PeerAddress, plainAddress, scopeOf } from './transport.js';
import type { TrustedAddresses } from './trusted-addresses.js';

type ReadHeader = Extract<ProxyHeader, { readonly kind: 'header' }>;

export interface SocketAcceptorOptions {
  readonly sockets: OpenSockets;
  /** Load balancers that speak for clients. */
  readonly trusted: TrustedAddresses;
  /** Whether the certificates that load balancers have verified count as certificates that the broker has verified. */
  readonly certificates: 'ignored' | 'trusted';
  /** Time limit from the accepted socket to a whole header, in milliseconds. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly refusals: RefusalLog;
}

export class SocketAcceptor {
  /** The server to listen with. */
  readonly server: Server;
  /** A server to listen with at a second address. */
  readonly second: Server;
  readonly #behind: Server;
  readonly #options: SocketAcceptorOptions;
  /** Whom accepted sockets speak for, where a proxy said so. */
  readonly #peers = new WeakMap<Socket, PeerAddress>();
  readonly #headerBytes = new WeakMap<Socket, number>();
  #inheritsNoDelay = false;

  /** `behind` is a server that does not listen itself: of TCP, TLS or HTTP. */
  constructor(behind: Server, options: SocketAcceptorOptions & { readonly allowHalfOpen: 'yes' | 'no' }) {
    assert(!behind.listening, 'clients come to a server through its acceptor, which counts them');
    this.#behind = behind;
    this.#options = options;
    const { sockets, trusted } = options;
    behind.emit('listening'); // a server of HTTP begins to time requests then
    const allowHalfOpen = options.allowHalfOpen === 'yes';
    const take = (socket: Socket): void => {
      const address = plainAddress(socket.remoteAddress);
      // Reset before it was accepted, as health checks do. Without an address nobody knows if a header comes first.
      if (address === '' && !trusted.isEmpty) {
        socket.destroy();
        return;
      }
      if (sockets.admit(socket, address) === 'full') return;
      if (trusted.has(address)) this.#readHeader(socket);
      else this.#behind.emit('connection', socket);
    };
    this.second = createServer({ allowHalfOpen, noDelay: true }, take);
    this.server = createServer({ allowHalfOpen }, (socket) => {
      if (!this.#inheritsNoDelay) socket.setNoDelay(true);
      take(socket);
    });
    this.server.on('listening', () => {
      this.#inheritsNoDelay = setForAll(this.server);
      acceptQuickly(this.server);
    });
  }

  /** Passes plain TCP connections to `accept` without a net.Socket, where supported. The server must be listening. */
  acceptDirectly(accept: (transport: ClientTransport) => void): void {
    const { sockets, trusted } = this.#options;
    if (this.#inheritsNoDelay) acceptDirectly(this.server, { sockets, accept, isProxy: (host) => trusted.has(host) });
  }

  /** Whom a socket that came through speaks for, also when it has ended. */
  peerOf(socket: Socket): PeerAddress {
    const accepted = acceptedSocketOf(socket);
    if (accepted === undefined) return { ...peerOfSocket(socket), scope: 'remote' }; // a proxy may have brought it
    return this.#peers.get(accepted) ?? peerOfSocket(accepted);
  }

  /** Whether a socket has sent nothing but its PROXY header, like a health check. */
  isSilent(socket: Socket): boolean {
    const accepted = acceptedSocketOf(socket);
    return accepted !== undefined && accepted.bytesRead === (this.#headerBytes.get(accepted) ?? 0);
  }

  #readHeader(socket: Socket): void {
    const { clock, timeoutMs } = this.#options;
    let read: Buffer = Buffer.alloc(0);
    const timer = clock.setTimer(timeoutMs, () =>
      this.#refuse(socket, 'it did not come in time (mqtt.limits.connect_timeout_ms)'),
    );
    const onReadable = (): void => {
      for (let chunk = take(socket); chunk !== undefined; chunk = take(socket)) {
        read = read.length === 0 ? chunk : Buffer.concat([read, chunk]);
      }
      const header = parseProxyHeader(read);
      if (header.kind === 'incomplete') return;
      settled();
      assert(header.kind !== 'header' || header.length <= read.length, 'a header is read when all of it is there');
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
    socket
      .on('error', () => {})
      .on('readable', onReadable)
      .on('close', onGone)
      .on('end', onGone);
  }

  #pass(socket: Socket, { source, commonName, length }: ReadHeader, rest: Buffer): void {
    if (socket.destroyed) return;
    const peer = peerBehind(peerOfSocket(socket), source);
    const hasName = commonName !== undefined && this.#options.certificates === 'trusted';
    const certificate = hasName ? { commonName, alternativeNames: [], fingerprint: '' } : undefined;
    this.#peers.set(socket, certificate === undefined ? peer : { ...peer, certificate });
    this.#headerBytes.set(socket, length);
    if (rest.length > 0) socket.unshift(rest);
    this.#behind.emit('connection', socket);
  }

  #refuse(socket: Socket, why: string): void {
    const address = plainAddress(socket.remoteAddress);
    this.#options.refusals.say({ address }, `a connection from a trusted proxy has no PROXY header we accept: ${why}`);
    socket.destroy();
  }
}

/** Whom a socket speaks for when no proxy says so. */
export function peerOfSocket(socket: Socket): PeerAddress {
  const address = plainAddress(socket.remoteAddress);
  return { address, port: socket.remotePort ?? 0, scope: scopeOf(address) };
}

/** Whom a proxy speaks for: 127.0.0.1 behind another machine is that machine. */
export function peerBehind(proxy: PeerAddress, source: Source | 'local' | 'unknown'): PeerAddress {
  if (source === 'local') return proxy;
  if (source === 'unknown') return { ...proxy, scope: 'remote' };
  const scope = proxy.scope === 'loopback' ? scopeOf(source.address) : 'remote';
  return { ...source, scope };
}

/**
 * Sets the options of all accepted sockets at once. Linux gives the options of a listening socket to those it accepts,
 * so they cost no system calls for each client. Returns whether it is so here. Node has the calls for sockets only, and
 * an equal handle behind both.
 */
function setForAll(server: Server): boolean {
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
 * The accepted socket behind a TLS socket. A destroyed TLS socket has no address, and the accepted one keeps the
 * address that was read. Node has no public name for it.
 */
function acceptedSocketOf(socket: Socket): Socket | undefined {
  if (!(socket instanceof TLSSocket)) return socket;
  const accepted: unknown = Reflect.get(socket, '_parent');
  return accepted instanceof Socket ? accepted : undefined;
}
