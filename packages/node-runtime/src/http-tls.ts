// Serves HTTP and HTTPS on one port, distinguished by the first byte of the connection. Remote browsers get encryption,
// while probes, scrapers and local commands need no certificate.

import { createServer as createPlainServer, type RequestListener, type Server } from 'node:http';
import { createServer, type ServerOptions } from 'node:https';
import type { Socket } from 'node:net';
import { loadTlsFiles } from './tls/tls-files.js';

export interface HttpTlsFiles {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

export interface HttpPem {
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** Loads the certificate and key, or returns undefined if none are set. Throws CONFIG_UNREADABLE or CONFIG_INVALID. */
export async function loadHttpTls(files: HttpTlsFiles): Promise<HttpPem | undefined> {
  const { cert, key } = await loadTlsFiles(files, 'http.tls');
  return cert && key && { cert, key };
}

/** The first byte of a TLS handshake record (RFC 8446, 5.1). No HTTP request starts with it. */
const HANDSHAKE = 0x16;

export interface DualProtocolServer {
  readonly server: Server;
  /** Replaces the certificate for new connections. */
  readonly useCertificate: (pem: HttpPem) => void;
  /** Calls `onTimeout` instead of closing a connection that is inactive for this long, or for its keep-alive timeout. */
  readonly setTimeout: (ms: number, onTimeout: (socket: Socket) => void) => void;
  readonly closeAllConnections: () => void;
  readonly closeIdleConnections: () => void;
}

/** Creates a server for plain HTTP that also serves HTTPS if it has a certificate. */
export function createHttpServer(options: ServerOptions, handler: RequestListener, pem?: HttpPem): DualProtocolServer {
  const server = createPlainServer(options, handler);
  if (pem === undefined)
    return {
      server,
      useCertificate: () => {},
      setTimeout: (ms, onTimeout) => server.setTimeout(ms, onTimeout),
      closeAllConnections: () => server.closeAllConnections(),
      closeIdleConnections: () => server.closeIdleConnections(),
    };
  const { headersTimeout: handshakeTimeout } = options;
  const secure = createServer({ ...options, ...pem, ...(handshakeTimeout && { handshakeTimeout }) }, handler);
  secure.emit('listening'); // starts the request timeout checks; this server never listens itself
  const [handlePlain] = server.listeners('connection') as ((socket: Socket) => void)[]; // the listener of node:http
  server.removeAllListeners('connection');
  server.on('connection', (socket: Socket) => {
    socket.once('error', () => socket.destroy()); // no other error handler is attached yet
    const onTimeout = () => socket.destroy();
    socket.setTimeout(options.headersTimeout ?? 0, onTimeout);
    socket.once('readable', () => {
      socket.setTimeout(0).off('timeout', onTimeout); // the HTTP server sets its own timeout
      const first: Buffer | null = socket.read(1);
      if (first === null) return void socket.destroy(); // closed without sending data
      socket.unshift(first);
      if (first[0] === HANDSHAKE) secure.emit('connection', socket);
      else handlePlain?.call(server, socket);
    });
  });
  server.once('close', () => secure.close());
  return {
    server,
    useCertificate: (next) => secure.setSecureContext(next),
    setTimeout: (ms, onTimeout) => {
      server.setTimeout(ms, onTimeout);
      secure.setTimeout(ms).on('timeout', onTimeout);
    },
    closeAllConnections: () => {
      server.closeAllConnections();
      secure.closeAllConnections();
    },
    closeIdleConnections: () => {
      server.closeIdleConnections();
      secure.closeIdleConnections();
    },
  };
}
