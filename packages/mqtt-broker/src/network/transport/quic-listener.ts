// MQTT over QUIC, compatible with EMQX and NanoSDK: ALPN `mqtt`, TLS 1.3, and packets on the first bidirectional
// stream. Node has no built-in QUIC, so the package @matrixai/quic (Cloudflare's quiche) is loaded on demand.
//
//   - A connection carries one client. Further streams are cancelled, because packets are ordered only within a stream.
//   - A connection is closed when its stream closes, or if no stream is opened before the connect timeout.

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { SecureContextOptions } from 'node:tls';
import type { QUICConnection, QUICServer, QUICStream } from '@matrixai/quic';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { connectTimedOut } from '../../limits/refused-connection-log.js';
import { MqttError } from '../../protocol/errors.js';
import { closedBecause } from './connection-closed-error.js';
import { bindError, type Listener, type OpenListenerDeps } from './listener-interface.js';
import type { ResolvedListener } from './listener-options.js';
import { hangUp, on, startContained } from './quic-containment.js';
import { StreamTransport } from './stream-transport.js';
import { hostOfUrl } from './tcp-listener.js';
import { TlsCredentials, type TlsOptions } from './tls-credentials.js';
import { type Liveness, type PeerAddress, plainAddress, scopeOf } from './transport.js';
import { WebStreamDuplex } from './web-stream-duplex.js';

type Quic = typeof import('@matrixai/quic');

/**
 * The server offers no QUIC idle timeout. That timeout is negotiated before CONNECT, and would override the MQTT keep
 * alive. If the client offers an idle timeout, it still applies. [RFC 9000 §10.1]
 */
const NO_IDLE_TIMEOUT = 0;
/** Interval of PING frames, which keep the UDP flow in routers and reset the client's idle timer. [RFC 9000 §10.1.2] */
const KEEP_ALIVE_MS = 30_000;
/** The flow control window, which limits the bytes that a paused connection buffers. */
const RECEIVE_WINDOW_BYTES = 1_048_576;

/** Binds and listens. Errors: ADDRESS_IN_USE, INVALID_OPTION, PACKAGE_MISSING. */
export async function listenQuic(
  options: Extract<ResolvedListener, { kind: 'quic' }>,
  deps: OpenListenerDeps,
  { keepAliveMs = KEEP_ALIVE_MS } = {},
): Promise<Listener> {
  const { host, port, tls } = options;
  const quic = await loadQuic(tls);
  const credentials = await TlsCredentials.load(tls, deps);
  const server = new quic.QUICServer({
    crypto: tokenCrypto(),
    config: {
      ...pem(credentials.serverOptions),
      applicationProtos: ['mqtt'],
      verifyPeer: false,
      enableEarlyData: false, // sessions do not resume
      maxIdleTimeout: NO_IDLE_TIMEOUT,
      keepAliveIntervalTime: keepAliveMs,
      initialMaxData: RECEIVE_WINDOW_BYTES,
      initialMaxStreamDataBidiRemote: RECEIVE_WINDOW_BYTES,
      initialMaxStreamsBidi: 1,
      initialMaxStreamsUni: 0,
    },
    minIdleTimeout: deps.connectTimeoutMs,
    logger: loggerFor(deps.logger) as never, // implements only the methods in use
  });
  const clients = new QuicClients(deps);
  on(server, 'EventQUICServerConnection', (connection: QUICConnection) => clients.take(connection));
  const errors = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 5, windowMs: 60_000 });
  try {
    await startContained(server, { host, port }, (error) =>
      errors.log({ error: errorMessage(rootCause(error)) }, 'a QUIC datagram or connection was dropped'),
    );
  } catch (error) {
    throw bindError({ host, port }, rootCause(error));
  }
  credentials.watch((standard) => server.updateConfig(pem(standard)));
  return listenerOf(server, { host, credentials });
}

function listenerOf(
  server: QUICServer,
  { host, credentials }: { readonly host: string; readonly credentials: TlsCredentials },
): Listener {
  const port: number = server.port;
  return {
    kind: 'quic',
    url: `mqtt-quic://${hostOfUrl(host)}:${port}`,
    host,
    port,
    renew: () => credentials.reload(),
    files: credentials.files,
    close: async () => {
      credentials.close();
      // Unlike TCP connections, QUIC connections use the listening socket and cannot outlive it.
      // Only a shutdown closes a QUIC listener, and it awaits that, so this never rejects unhandled.
      await server.stop({ force: true });
    },
  };
}

class QuicClients {
  readonly #deps: OpenListenerDeps;

  constructor(deps: OpenListenerDeps) {
    this.#deps = deps;
  }

  take(connection: QUICConnection): void {
    const { clock, sockets, connectTimeoutMs, refusals } = this.#deps;
    const address = plainAddress(connection.remoteHost);
    const peer: PeerAddress = { address, port: connection.remotePort, scope: scopeOf(address) };
    const client = { destroy: () => void hangUp(connection) };
    if (sockets.enter(client, peer.address) === 'full') return;
    const deadline = clock.setTimer(connectTimeoutMs, () => {
      refusals.log({ address }, connectTimedOut('its CONNECT'));
      client.destroy();
    });
    on(connection, 'EventQUICConnectionStopped', () => {
      deadline.cancel();
      sockets.leave(client);
    });
    let isServed = false;
    on(connection, 'EventQUICConnectionStream', (stream: QUICStream) => {
      if (isServed || stream.type !== 'bidi')
        stream.cancel(new MqttError('PROTOCOL_ERROR', 'only one stream may carry MQTT'));
      else {
        deadline.cancel(); // the CONNECT timeout applies from here
        this.#serve(stream, { connection, peer });
      }
      isServed = true;
    });
  }

  #serve(
    stream: QUICStream,
    { connection, peer }: { readonly connection: QUICConnection; readonly peer: PeerAddress },
  ): void {
    const duplex = new WebStreamDuplex(stream);
    duplex.once('close', () => void hangUp(connection));
    this.#deps.accept(new QuicTransport(duplex, peer, { connection, clock: this.#deps.clock }));
  }
}

/** Detects a dead peer by counting received packets, since a live peer acknowledges the server's PING frames. */
class QuicTransport extends StreamTransport {
  readonly #duplex: WebStreamDuplex;
  readonly #connection: QUICConnection;
  readonly #clock: Clock;
  #timer: Timer | undefined;

  constructor(duplex: WebStreamDuplex, peer: PeerAddress, deps: { connection: QUICConnection; clock: Clock }) {
    super(duplex, 'quic', peer);
    this.#duplex = duplex;
    this.#connection = deps.connection;
    this.#clock = deps.clock;
    duplex.once('close', () => this.#timer?.cancel());
  }

  override admitted({ probeSeconds }: Liveness): void {
    if (probeSeconds > 0 && !this.#duplex.destroyed) this.#probe(Math.max(probeSeconds * 1000, 2 * KEEP_ALIVE_MS));
  }

  #probe(intervalMs: number): void {
    const before = this.#packetsReceived;
    this.#timer = this.#clock.setTimer(intervalMs, () => {
      if (this.#packetsReceived > before) this.#probe(intervalMs);
      else this.#duplex.destroy(closedBecause('no response within mqtt.limits.idle_probe'));
    });
  }

  get #packetsReceived(): number {
    return Reflect.get(this.#connection, 'conn').stats().recv; // the untyped quiche connection
  }
}

/** Returns the signer for address validation tokens. The tokens are valid only in this process. */
function tokenCrypto() {
  const key = randomBytes(32);
  const sign = async (secret: ArrayBuffer, data: ArrayBuffer) =>
    toArrayBuffer(createHmac('sha256', Buffer.from(secret)).update(Buffer.from(data)).digest());
  return {
    key: toArrayBuffer(key),
    ops: {
      sign,
      verify: async (secret: ArrayBuffer, data: ArrayBuffer, signature: ArrayBuffer) => {
        const expected = Buffer.from(await sign(secret, data));
        return expected.length === signature.byteLength && timingSafeEqual(expected, Buffer.from(signature));
      },
    },
  };
}

function toArrayBuffer(bytes: Buffer): ArrayBuffer {
  const copy = new ArrayBuffer(bytes.length);
  bytes.copy(Buffer.from(copy));
  return copy;
}

function pem({ cert, key }: SecureContextOptions): { readonly cert: string; readonly key: string } {
  return { cert: String(cert), key: String(key) };
}

/** Forwards the QUIC package's warnings and errors, and drops its per-connection messages. */
function loggerFor(logger: Logger) {
  const quiet = () => {};
  const quicLogger = {
    getChild: () => quicLogger,
    debug: quiet,
    info: quiet,
    warn: (message: unknown) => logger.warn({ cause: String(message) }, 'QUIC'),
    error: (message: unknown) => logger.error({ cause: String(message) }, 'QUIC'),
  };
  return quicLogger;
}

function rootCause(error: unknown): unknown {
  return error instanceof Error && error.cause !== undefined ? rootCause(error.cause) : error;
}

/** Rejects as a start would, without binding. Errors: INVALID_OPTION, PACKAGE_MISSING. */
export async function checkQuic(tls: Pick<TlsOptions, 'certificates'>): Promise<void> {
  await loadQuic(tls);
}

async function loadQuic(tls: Pick<TlsOptions, 'certificates'>): Promise<Quic> {
  if (tls.certificates.length > 1) {
    throw new MqttError(
      'INVALID_OPTION',
      'a QUIC listener presents only one certificate: use one that covers every host',
    );
  }
  try {
    return await import('@matrixai/quic');
  } catch (cause) {
    throw new MqttError(
      'PACKAGE_MISSING',
      `MQTT over QUIC needs the package @matrixai/quic, which cannot be loaded (${errorMessage(cause).split('\n', 1)[0]}): run \`npm install "@matrixai/quic@^2.0.9"\` in the application directory or a parent directory, on a platform it is built for (linux-x64 with glibc, macOS, Windows), or remove the QUIC listener from the configuration`,
      { cause },
    );
  }
}
