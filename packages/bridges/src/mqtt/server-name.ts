// Verifies a certificate against `server_name` instead of the host in the URL.

import { isIP } from 'node:net';
import { type ConnectionOptions, checkServerIdentity, type PeerCertificate } from 'node:tls';

/** Node calls `checkServerIdentity` only after it has verified the chain. */
export function expectServerName(name: string): ConnectionOptions {
  const isHostName = isIP(name) === 0 && /^[\w.-]+$/.test(name); // SNI allows nothing else (RFC 6066, section 3)
  return {
    ...(isHostName && { servername: name }),
    // Node accepts a common name only if it is a host name, but private CAs also put addresses and other text there.
    checkServerIdentity: (_host, cert) =>
      cert.subjectaltname === undefined && cert.subject?.CN === name ? undefined : checkServerIdentity(name, cert),
  };
}

/** Returns the remedy if the error is about a trusted certificate with another name. */
export function serverNameAdvice(error: unknown): string | undefined {
  const { code, cert } = Object(error) as { code?: unknown; cert?: PeerCertificate }; // may be any thrown value
  if (code !== 'ERR_TLS_CERT_ALTNAME_INVALID') return undefined;
  const name = /(?:^|, )(?:DNS|IP Address):([^,"]+)/.exec(cert?.subjectaltname ?? '')?.[1] ?? cert?.subject?.CN;
  return name && `if this is the right broker, set server_name = ${JSON.stringify(name)}`;
}
