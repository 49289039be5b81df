// Decides which server certificates are offered together, and finds those that clients cannot receive.
//
// OpenSSL chooses between an RSA and an ECDSA certificate only within one context, and Node takes only one certificate
// from a context that SNI selects. Both are therefore offered only by the default context. Node 20 and 22 also keep the
// default certificates of other key types when SNI selects a context, so a client may receive one for the wrong name.

import type { X509Certificate } from 'node:crypto';

export interface ServerCertificate {
  readonly file: string;
  readonly certificate: X509Certificate;
}

const keyTypeOf = ({ certificate }: ServerCertificate) => certificate.publicKey.asymmetricKeyType;

/** Returns undefined if the extension is missing or empty. Node 24 throws for an empty one. */
function subjectAltNameOf(certificate: X509Certificate): string | undefined {
  try {
    return certificate.subjectAltName || undefined;
  } catch {
    return undefined;
  }
}

/** Returns names such as `DNS:broker.example` and `IP Address:192.0.2.10`. */
function namesOf({ certificate }: ServerCertificate): string[] {
  const { subject } = certificate;
  return subjectAltNameOf(certificate)?.split(', ') ?? [`DNS:${/^CN=(.*)$/m.exec(subject)?.[1] ?? subject}`];
}

function isValidFor(one: ServerCertificate, name: string): boolean {
  return namesOf(one).includes(name) || (name.startsWith('DNS:') && !!one.certificate.checkHost(name.slice(4)));
}

/** Returns the first certificate. If all are valid for its names, returns the first one of each key type. */
export function defaultCertificates<One extends ServerCertificate>(all: readonly One[]): One[] {
  const names = all.slice(0, 1).flatMap(namesOf);
  if (!all.every((one) => names.every((name) => isValidFor(one, name)))) return all.slice(0, 1);
  return all.filter((one) => one === all.find((other) => keyTypeOf(other) === keyTypeOf(one)));
}

export function selectionWarnings(all: readonly ServerCertificate[], nodeVersion: string): string[] {
  const defaults = defaultCertificates(all);
  return all.flatMap((one, index) => {
    const earlier = all.slice(0, index);
    const isSelectedByName = namesOf(one).some(
      (name) => index > 0 && name.startsWith('DNS:') && !earlier.some((other) => isValidFor(other, name)),
    );
    if (!isSelectedByName)
      return defaults.includes(one)
        ? []
        : `${one.file} is never served, because earlier certificates have all its host names. An RSA and an ECDSA certificate are both served if all certificates of the listener have the same names`;
    const rival = defaults.find((other) => keyTypeOf(other) !== keyTypeOf(one));
    if (rival === undefined || Number.parseInt(nodeVersion, 10) >= 24) return [];
    return `clients that request a name of ${one.file} may receive ${rival.file}, because their key types differ: use one key type, a separate listener, or Node.js 24`;
  });
}
