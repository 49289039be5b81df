// A "lone certificate" was renewed without the intermediate certificates that its predecessor had. This file learns
// from the clients' handshakes whether it still works. The server cannot tell that itself, because it does not know
// which roots its clients trust.

import type { Server, TLSSocket } from 'node:tls';
import type { TlsAcceptance } from '@robustmq/stdx/tls-acceptance';
import { usedKeyOf } from './pre-shared-keys.js';

export type LoneCertificate = ReturnType<TlsAcceptance['withLostChain']>[number];

/**
 * How long a rejection counts. A client that rejects the certificate keeps retrying, so an older rejection had another
 * cause, or is resolved.
 */
const REJECTION_MS = 600_000;
const CERTIFICATES_MAX = 64;

/** The first byte of a CONNECT, of a binary WebSocket frame, and of a Kafka request. */
const REQUEST_FIRST_BYTES = [0x10, 0x82, 0x02, 0x00];
/** Some clients send an alert, and others just close the connection. */
const REJECTIONS = /^ECONNRESET$|ALERT_(UNKNOWN_CA|BAD_CERTIFICATE|CERTIFICATE_UNKNOWN)$/;

export interface ClientVerdict {
  /** The fingerprint of the server's certificate. */
  readonly served: string;
  readonly verdict: 'connected' | 'rejected';
  /** In Unix milliseconds. */
  readonly atMs: number;
}

interface Observer {
  readonly certificates: () => readonly LoneCertificate[];
  readonly onVerdict: (served: string, verdict: ClientVerdict['verdict']) => void;
}

/** A handshake without a request is no verdict, because monitors and scanners verify nothing. */
export function observeLoneCertificates(server: Server, { certificates, onVerdict }: Observer): void {
  const served = new WeakMap<TLSSocket, string>();
  // The first secret of a handshake follows the choice of the certificate. A socket that has failed no longer has it.
  const onSecret = (_secret: Buffer, socket: TLSSocket): void => {
    if (served.has(socket) || socket.isSessionReused()) return;
    const fingerprint = socket.getX509Certificate()?.fingerprint256;
    if (certificates().some((one) => one.fingerprint === fingerprint)) served.set(socket, fingerprint ?? '');
  };
  server.on('keylog', onSecret);
  server.prependListener('tlsClientError', ({ code = '' }: NodeJS.ErrnoException, socket: TLSSocket) => {
    // With TLS 1.2, a client sends its alert before there is a secret.
    const candidates = code === 'ECONNRESET' ? [] : certificates().map(({ fingerprint }) => fingerprint);
    const fingerprint = served.get(socket);
    if (REJECTIONS.test(code)) for (const one of fingerprint ? [fingerprint] : candidates) onVerdict(one, 'rejected');
  });
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    const fingerprint = served.get(socket);
    if (fingerprint === undefined || usedKeyOf(socket) !== undefined) return;
    const onData = (chunk: Buffer): void => {
      if (!REQUEST_FIRST_BYTES.includes(chunk[0] ?? -1)) return;
      socket.off('data', onData);
      onVerdict(fingerprint, 'connected');
    };
    socket.prependListener('data', onData); // unlike on(), this does not start reading
  });
}

export class ClientVerdicts {
  /** By fingerprint, the latest time of each verdict. */
  readonly #byCertificate = new Map<string, Partial<Record<ClientVerdict['verdict'], number>>>();

  record({ served, verdict, atMs }: ClientVerdict): void {
    this.#byCertificate.set(served, { ...this.#byCertificate.get(served), [verdict]: atMs });
    const [oldest = ''] = this.#byCertificate.keys();
    if (this.#byCertificate.size > CERTIFICATES_MAX) this.#byCertificate.delete(oldest);
  }

  /** Returns undefined if clients connect, and none rejects the certificate. */
  problemOf({ file, fingerprint }: LoneCertificate, nowMs: number): string | undefined {
    const { connected, rejected = Number.NEGATIVE_INFINITY } = this.#byCertificate.get(fingerprint) ?? {};
    const isRejected = nowMs - rejected < REJECTION_MS;
    if (connected !== undefined && !isRejected) return undefined;
    const evidence = isRejected ? 'clients reject it' : 'no MQTT client has connected with it yet';
    return `the certificate ${file} was renewed without its chain, and ${evidence}: add the certificate of its issuer to that file`;
  }
}
