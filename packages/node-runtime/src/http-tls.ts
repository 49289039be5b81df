// TLS on the port of plain HTTP. The first byte of a connection says which of both it is, so browsers on other machines
// are encrypted, while probes, scrapers and the commands of this machine need no certificate.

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

/** Loads the certificate and its key. Undefined without files. Rejects with CONFIG_UNREADABLE or CONFIG_INVALID. */
export async function loadHttpTls(files: HttpTlsFiles): Promise<HttpPem | undefined> {
  const { cert, key } = await loadTlsFiles(files, 'http.tls');
  return cert && key && { cert, key };
}

/** The first byte of a TLS connection: a record of the handshake (RFC 8446, 5.1). No HTTP request begins with it. */
const HANDSHAKE = 0x16;

export interface DoubleServer {
  readonly server: Server;
  /** Changes the certificate for connections that begin from now on. */
  readonly useCertificate: (pem: HttpPem) => void;
  readonly closeAllConnections: () => void;
  readonly closeIdleConnections: () => void;
}

/** A server that answers plain HTTP, and with a certificate also HTTPS. */
export function createHttpServer(options: ServerOptions, answer: RequestListener, pem?: HttpPem): DoubleServer {
  const server = createPlainServer(options, answer);
  if (pem === undefined)
    return {
      server,
      useCertificate: () => {},
      closeAllConnections: () => server.closeAllConnections(),
      closeIdleConnections: () => server.closeIdleConnections(),
    };
  const { headersTimeout: handshakeTimeout } = options;
  const secure = createServer({ ...options, ...pem, ...(handshakeTimeout && { handshakeTimeout }) }, answer);
  secure.emit('listening'); // Node looks for late requests from then on, and this server gets its connections from the other
  const [answerPlain] = server.listeners('connection') as ((socket: Socket) => void)[]; // the one of node:http
  server.removeAllListeners('connection');
  server.on('connection', (socket: Socket) => {
    socket.once('error', () => socket.destroy()); // nobody else listens yet
    const late = () => socket.destroy();
    socket.setTimeout(options.headersTimeout ?? 0, late);
    socket.once('readable', () => {
      socket.setTimeout(0).off('timeout', late); // the server that takes it has a limit of its own
      const first: Buffer | null = socket.read(1);
      if (first === null) return void socket.destroy(); // it has ended without a byte
      socket.unshift(first);
      if (first[0] === HANDSHAKE) secure.emit('connection', socket);
      else answerPlain?.call(server, socket);
    });
  });
  server.once('close', () => secure.close());
  return {
    server,
    useCertificate: (next) => secure.setSecureContext(next),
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
