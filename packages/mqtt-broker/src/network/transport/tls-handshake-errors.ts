// Logs failed TLS handshakes with the client's address, the cause and a suggested fix.

import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { connectTimedOut, type RefusalLog, type RefusalMessage } from '../../limits/refused-connection-log.js';
import { pskFailureOf } from './pre-shared-keys.js';
import type { PeerAddress } from './transport.js';

interface TlsClient {
  readonly socket: Socket;
  readonly peer: PeerAddress;
}

interface FailedClient extends TlsClient {
  readonly error: Error & { readonly code?: string };
}

/** Why a client must be refused although OpenSSL has accepted its handshake. */
export const refusedHandshakes = new WeakMap<Socket, 'CERT_HAS_EXPIRED' | 'TCP_SOCKET_UNKNOWN'>();

/** Logs a client that was refused because its certificate is untrusted. */
export function logUntrusted(refusals: RefusalLog, { socket, peer: { address } }: TlsClient): void {
  const error = refusedHandshakes.get(socket) ?? verificationErrorOf(socket);
  refusals.log({ address, error }, { refusedBecause: whyDistrusted(error) });
}

/** Logs a server's `tlsClientError` event. */
export function logHandshakeFailure(refusals: RefusalLog, { error, socket, peer }: FailedClient): void {
  const { address } = peer;
  // If a required certificate is untrusted, Node closes the connection and reports a reset.
  const isUntrusted = verificationErrorOf(socket) !== undefined;
  const reason = pskFailureOf(socket, error.code) ?? FAILURES[error.code ?? ''];
  if (isUntrusted) logUntrusted(refusals, { socket, peer });
  else if (reason === undefined) refusals.log({ address, error: error.message }, 'a TLS handshake failed');
  else refusals.log({ address, error: error.code }, reason);
}

/** Returns OpenSSL's verification error for the client certificate, or undefined if it is valid or was not checked. */
function verificationErrorOf(socket: Socket): string | undefined {
  const error: unknown = socket instanceof TLSSocket && !socket.authorized ? socket.authorizationError : undefined;
  return error instanceof Error ? error.message : typeof error === 'string' ? error : undefined;
}

/**
 * Messages by verification error. An expired or missing revocation list refuses all clients, so the operator must act.
 */
const REASONS: Readonly<Record<string, string>> = {
  CRL_HAS_EXPIRED: 'the revocation list of the CA that signed its TLS certificate has expired (crl): replace it',
  UNABLE_TO_GET_CRL: 'crl has no revocation list for a CA in the chain of its TLS certificate: add it',
  TCP_SOCKET_UNKNOWN:
    'this runtime hides the TCP socket of a TLS connection, without which crl and proxy_protocol cannot be enforced: use a supported version of Node.js',
  CERT_REVOKED: 'its TLS certificate is revoked',
  CERT_HAS_EXPIRED: 'its TLS certificate has expired, or a CA in its chain has',
  CERT_NOT_YET_VALID: 'its TLS certificate is not valid yet: check the clocks of this server and of the CA',
  CRL_NOT_YET_VALID: 'a revocation list (crl) is not valid yet: check the clocks of this server and of the CA',
  INVALID_PURPOSE: 'its TLS certificate is not for clients: issue it with the extended key usage clientAuth',
  // Node has no codes for OpenSSL's newer errors, which include those of the security level.
  UNSPECIFIED:
    'OpenSSL rejects its TLS certificate chain, usually for a short key (RSA below 2,048 bits) or a weak signature (SHA-1). ' +
    'Replace the certificate, or set ciphers = "DEFAULT:@SECLEVEL=1" for 1,024-bit keys (level 0 for SHA-1). ' +
    'With crl, a CA may also lack the key usage cRLSign, or a list may name a distribution point that the certificate does not',
  UNABLE_TO_GET_ISSUER_CERT:
    'ca has the CA that signed its TLS certificate, but not the root certificate: add the whole chain to ca',
};

export const whyDistrusted = (error = ''): string =>
  REASONS[error] ?? 'its TLS certificate is invalid or not signed by a trusted CA';

const DISTRUSTS =
  'a client ended the TLS handshake: it does not trust the certificate of this server. ' +
  'Give the client the certificate of the signing CA (mosquitto_pub: --cafile), or use a certificate from a CA that it trusts';
const NOT_TLS = {
  refusedBecause:
    'it does not use TLS, and this port is for TLS (a load balancer that sends PROXY headers must be in proxy_protocol)',
};
const NO_CERTIFICATE = { refusedBecause: 'it presented no TLS certificate, and client_certificate is "required"' };

/** Messages by Node error code. Clients that distrust the server send various alerts, or none. */
const FAILURES: Readonly<Record<string, RefusalMessage>> = {
  ERR_SSL_WRONG_VERSION_NUMBER: NOT_TLS,
  ERR_SSL_HTTP_REQUEST: NOT_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NOT_TLS,
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: DISTRUSTS,
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: DISTRUSTS,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: DISTRUSTS,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED:
    'a client ended the TLS handshake: by its clock the certificate of this server has expired. Renew it, or set the clock of the client',
  ECONNRESET:
    'a client closed during the TLS handshake, often because it does not trust the certificate of this server: check the client’s log',
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: NO_CERTIFICATE,
  ERR_SSL_UNSUPPORTED_PROTOCOL: { refusedBecause: 'it supports only TLS versions older than min_version' },
  ERR_SSL_NO_SHARED_CIPHER: {
    refusedBecause:
      'it has no cipher suite in common with this listener. Add its suite to ciphers (a weak one, such as CCM-8, also needs :@SECLEVEL=0), or add the certificate type (RSA or ECDSA) or psk_file that the suite needs',
  },
  ERR_TLS_HANDSHAKE_TIMEOUT: connectTimedOut('its TLS handshake'),
};
