// Listens for and opens connections between brokers, over TCP or mutual TLS.

import { createServer, isIP, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, Server as TlsServer } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { dialPeer } from '@robustmq/stdx/dial-peer';
import { stillListens } from '@robustmq/stdx/port-liveness-probe';
import { peerOfSocket } from '../network/transport/socket-acceptor.js';
import { StreamTransport } from '../network/transport/stream-transport.js';
import type { ClientTransport } from '../network/transport/transport.js';
import { check } from '../protocol/errors.js';
import type { BrokerNetwork } from './cluster-facade.js';
import { SILENCE_MS } from './peer-connection-pool.js';
import { hangUp } from './peer-route.js';

export interface BrokerPortOptions {
  /** The address to listen on. Setting: `mqtt.cluster.bind`. */
  readonly host: string;
  /** 0 selects a free port. Setting: `mqtt.cluster.bind`. */
  readonly port: number;
  /** PEM data. A peer without a certificate from this CA is refused. Default: no TLS. */
  readonly tls?: { readonly cert: Buffer; readonly key: Buffer; readonly ca: Buffer } | undefined;
  /** @internal Whether a peer's certificate must be valid for its address. Default true. */
  readonly checksHostName?: boolean | undefined;
  /** Default: the system clock. */
  readonly clock?: Clock;
}

/** Connect timeout. The caller retries after it. */
const DIAL_MS_MAX = 3_000;
/**
 * Grace period after the port closes. Connections that are still open are then destroyed, because the remote machine
 * may be down or the client may not be a broker.
 */
const CLOSE_MS_MAX = 500;
assert(3 * DIAL_MS_MAX < SILENCE_MS, 'a peer must be dialed several times before eviction');

/** The port on which a broker accepts its peers. */
export class BrokerPort implements BrokerNetwork, AsyncDisposable {
  #tls: BrokerPortOptions['tls'];
  readonly #checksHostName: boolean;
  readonly #clock: Clock;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #accept: (transport: ClientTransport) => void = hangUp; // not ready yet; the peer retries

  private constructor({ tls, checksHostName = true, clock = systemClock }: BrokerPortOptions) {
    this.#checksHostName = checksHostName;
    this.#tls = tls;
    this.#clock = clock;
    const onSocket = (socket: Socket) => this.#accept(transportOver(socket, tls === undefined ? 'tcp' : 'tls'));
    this.#server =
      tls === undefined
        ? createServer({ noDelay: true }, onSocket)
        : createTlsServer({ ...tls, noDelay: true, requestCert: true, rejectUnauthorized: true }, onSocket);
    this.#server.on('connection', (socket: Socket) => this.#track(socket));
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  }

  /** Starts listening. Errors: INVALID_ARGUMENT, and system errors such as EADDRINUSE. */
  static async open(options: BrokerPortOptions): Promise<BrokerPort> {
    const { host, port, tls, clock } = check.object('options', options);
    check.known('BrokerPort.open()', options, ['host', 'port', 'tls', 'checksHostName', 'clock']);
    check.string('host', host ?? '');
    check.integer('port', typeof port === 'string' ? Number(port) : port, { high: 65_535 });
    if (tls !== undefined) check.object('tls', tls);
    if (clock !== undefined) check.object('clock', clock, ['setTimer']);
    const opened = new BrokerPort(options);
    await new Promise<void>((resolve, reject) => {
      opened.#server.on('error', reject); // stays, because an unhandled accept error would end the process
      // The port identifies this broker, so the workers of node:cluster must not share it.
      opened.#server.listen({ host, port, exclusive: true }, resolve);
    });
    opened.#server.unref();
    return opened;
  }

  /** The port number, or 0 after close(). */
  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  /** @internal Uses other certificates for new connections. */
  renewTls(tls: NonNullable<BrokerPortOptions['tls']>): void {
    assert(this.#server instanceof TlsServer, 'only a port with TLS has certificates');
    this.#server.setSecureContext(tls);
    this.#tls = tls;
  }

  /** @internal */
  closeConnections(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  onTransport(accept: (transport: ClientTransport) => void): void {
    this.#accept = accept;
  }

  async dial(address: string, takenAt?: string): Promise<ClientTransport | 'refused'> {
    const colon = address.lastIndexOf(':');
    const host = address.slice(0, colon).replace(/^\[|\]$/g, '');
    const port = Number(address.slice(colon + 1));
    const name = isIP(host) ? {} : { servername: host };
    const anyName = this.#checksHostName ? {} : { checkServerIdentity: () => undefined };
    const tls = this.#tls && { ...this.#tls, ...name, ...anyName };
    try {
      const socket = await dialPeer({ host, port, tls, timeoutMs: DIAL_MS_MAX }, this.#clock);
      this.#track(socket);
      return transportOver(socket, tls === undefined ? 'tcp' : 'tls');
    } catch (error) {
      if (takenAt !== undefined && (await stillListens({ ip: takenAt, port }, this.#clock)) === 'no') return 'refused';
      throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Stops listening, and closes the connections. Close the broker first. Errors: none. */
  async close(): Promise<void> {
    const isClosed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    const timer = this.#clock.setTimer(CLOSE_MS_MAX, () => this.closeConnections());
    await Promise.all([
      isClosed,
      ...Array.from(this.#sockets, (socket) => new Promise((resolve) => socket.once('close', resolve))),
    ]);
    timer.cancel();
  }
}

function transportOver(socket: Socket, kind: 'tcp' | 'tls'): StreamTransport {
  socket.on('error', () => {}); // reported when the connection closes
  return new StreamTransport(socket, kind, peerOfSocket(socket));
}
