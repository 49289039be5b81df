import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import { type Accept, type Address, bindError, type ListenDeps, type Listener } from './listener.js';
import { peerCertificateOf } from './peer-certificate.js';
import { pskIdentityOf } from './pre-shared-keys.js';
import type { SocketAcceptor } from './socket-acceptor.js';
import { StreamTransport } from './stream-transport.js';
import { sayFailed, sayUntrusted } from './tls-refusals.js';
import type { PeerAddress } from './transport.js';

/** Binds and listens, with TLS where there are credentials. Errors: ADDRESS_IN_USE, with what to do. */
export async function listenTcp(deps: ListenDeps, accept: Accept): Promise<Listener> {
  const { port, backlog, reusePort, credentials } = deps;
  const peerOf = (socket: Socket): PeerAddress => acceptor.peerOf(socket);
  const isSilent = (socket: Socket): boolean => acceptor.isSilent(socket);
  const server =
    credentials === undefined ? plainServer({ accept, peerOf }) : tlsServer(deps, { accept, peerOf }, isSilent);
  const acceptor = deps.acceptorFor(server, 'no');
  await listenAt(acceptor, { host: deps.host, port, backlog, reusePort });
  if (credentials === undefined) acceptor.acceptDirectly(accept);
  const bound = boundPort(acceptor.server, port);
  const host = boundHost(acceptor.server, deps.host);
  return {
    kind: credentials === undefined ? 'tcp' : 'tls',
    url: `${credentials === undefined ? 'mqtt' : 'mqtts'}://${hostOfUrl(host)}:${bound}`,
    host,
    port: bound,
    close: () => {
      credentials?.close();
      return closed(acceptor);
    },
  };
}

interface Clients {
  readonly accept: Accept;
  readonly peerOf: (socket: Socket) => PeerAddress;
}

function plainServer({ accept, peerOf }: Clients): Server {
  return createServer((socket) => accept(new StreamTransport(socket, 'tcp', peerOf(socket))));
}

function tlsServer(deps: ListenDeps, { accept, peerOf }: Clients, isSilent: (socket: Socket) => boolean): Server {
  const { credentials, handshakeTimeoutMs: handshakeTimeout, refusals } = deps;
  assert(credentials !== undefined, 'a server of TLS has certificates');
  const server = createTlsServer({ ...credentials.serverOptions, handshakeTimeout }, (socket) => {
    const peer = withCertificate(peerOf(socket), socket);
    if (peer !== undefined) accept(new StreamTransport(socket, 'tls', peer));
    else {
      sayUntrusted(refusals, { socket, peer: peerOf(socket) });
      socket.destroy();
    }
  });
  server.on('tlsClientError', (error, socket) => {
    sayFailed(refusals, { error, socket, peer: peerOf(socket), isSilent: isSilent(socket) });
    socket.destroy(); // Node leaves one open that has not said anything in time
  });
  credentials.watch((standard) => server.setSecureContext(standard));
  return server;
}

/** The peer with its certificate or PSK identity; undefined for one that shows an untrusted certificate. */
export function withCertificate(peer: PeerAddress, socket: TLSSocket): PeerAddress | undefined {
  const pskIdentity = pskIdentityOf(socket);
  if (pskIdentity !== undefined) return { ...peer, pskIdentity };
  const certificate = peerCertificateOf(socket);
  if (certificate === undefined) return peer;
  return certificate === 'untrusted' ? undefined : { ...peer, certificate };
}

type Place = Address & Pick<ListenDeps, 'backlog' | 'reusePort'>;
type Servers = Pick<SocketAcceptor, 'server' | 'second'>;

/** `localhost` is 127.0.0.1 and, on a machine with IPv6, ::1: programs take either of them. */
export async function listenAt(servers: Servers, place: Place): Promise<void> {
  const { server, second } = servers;
  if (place.host !== 'localhost') return await listening(server, place);
  await listening(server, { ...place, host: '127.0.0.1' });
  try {
    await listening(second, { ...place, host: '::1', port: boundPort(server, place.port) });
  } catch (error) {
    const { code } = Object(error).cause;
    if (code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT') return; // no IPv6 here
    await closed(servers);
    throw error;
  }
}

function listening(server: Server, options: Place): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) => reject(bindError(options, error)));
    const { host, ...place } = options;
    // Without a host Node listens on :: for IPv6 and IPv4, and on a machine without IPv6 on 0.0.0.0.
    server.listen(host === '::' ? place : options, () => {
      server.removeAllListeners('error');
      // Errors of accept(2), such as no file descriptor left, concern one client: it tries again.
      server.on('error', () => {});
      resolve();
    });
  });
}

/** Resolves when the servers listen no longer and their connections have ended. */
export async function closed({ server, second }: Servers): Promise<void> {
  await Promise.all([server, second].map((one) => new Promise<void>((resolve) => one.close(() => resolve()))));
}

/** `::` may have become `0.0.0.0`. */
export function boundHost(server: Server, asked: string): string {
  const address = server.address();
  return asked === '::' && typeof address === 'object' && address !== null ? address.address : asked;
}

export function boundPort(server: Server, asked: number): number {
  assert(server.listening, 'a server has a port while it listens');
  const address = server.address();
  return typeof address === 'object' && address !== null ? address.port : asked;
}

export function hostOfUrl(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}
