import type { TLSSocket } from 'node:tls';
import type { PeerCertificate } from './transport.js';

/**
 * Returns the names in the client's certificate, or undefined if it presented none. Returns `untrusted` if the
 * certificate is expired, revoked, or not signed by a configured CA.
 */
export function peerCertificateOf(socket: TLSSocket): PeerCertificate | 'untrusted' | undefined {
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return undefined;
  if (!socket.authorized) return 'untrusted';
  const names = socket.getPeerCertificate();
  const commonName: unknown = names.subject?.CN; // an array if there are several; then none is used
  return {
    commonName: typeof commonName === 'string' ? commonName : undefined,
    alternativeNames: alternativeNames(certificate.subjectAltName),
    fingerprint: certificate.fingerprint256,
  };
}

/**
 * Parses Node's format `DNS:a, URI:b`. Returns no names if any is quoted, because a quoted name has characters that are
 * not allowed.
 */
function alternativeNames(text: string | undefined): readonly string[] {
  if (text === undefined || text.includes('"')) return [];
  return text.split(', ').flatMap((entry) => {
    const colon = entry.indexOf(':');
    return colon < 0 ? [] : [entry.slice(colon + 1)];
  });
}
