// The names and key identifiers by which certificates and revocation lists refer to each other (RFC 5280 §4.1).

import { createHash } from 'node:crypto';
import { type DerValue, derFieldsOf, derValuesIn } from './pem-validity.js';

const VERSION = 0xa0;
const CERTIFICATE_EXTENSIONS = 0xa3;
const KEY_IDENTIFIER = 0x80;
const BMP_STRING = 0x1e;

/** Object identifiers, as hexadecimal DER. */
export const EXTENSIONS = {
  subjectKey: '551d0e',
  authorityKey: '551d23',
  deltaList: '551d1b',
  distributionPoint: '551d1c',
} as const;

/** What a revocation list knows a certificate by. */
export interface CertificateId {
  /** A digest of the issuer's name. */
  readonly issuer: string;
  /** Tells apart CAs of the same name. Empty if the certificate does not have it. */
  readonly issuerKey: string;
  readonly serial: string;
}

export function certificateIdOf(der: Buffer): CertificateId {
  const [serial, , issuer, ...rest] = certificateFields(der);
  const extensions = rest.find(({ tag }) => tag === CERTIFICATE_EXTENSIONS);
  return { issuer: nameDigest(issuer), issuerKey: issuerKeyIn(extensions), serial: hexOf(serial) };
}

/** Returns what the certificates and lists that this CA signs have as their `issuer`. */
export const subjectOf = (der: Buffer): string => nameDigest(certificateFields(der)[4]);

/** Returns what they have as their `issuerKey`. */
export function subjectKeyOf(der: Buffer): string {
  const extensions = certificateFields(der).find(({ tag }) => tag === CERTIFICATE_EXTENSIONS);
  return hexOf(childrenOf(extensionIn(extensions, EXTENSIONS.subjectKey))[0]);
}

export const childrenOf = (value: DerValue | undefined): readonly DerValue[] =>
  value ? derValuesIn(value.content) : [];
export const hexOf = (value: DerValue | undefined): string => value?.content.toString('hex') ?? '';

function certificateFields(der: Buffer): readonly DerValue[] {
  const fields = derFieldsOf(der);
  return fields[0]?.tag === VERSION ? fields.slice(1) : fields;
}

export function extensionIn(extensions: DerValue | undefined, id: string): DerValue | undefined {
  const all = childrenOf(childrenOf(extensions)[0]).map(childrenOf);
  return all.find(([name]) => hexOf(name) === id)?.at(-1);
}

export function issuerKeyIn(extensions: DerValue | undefined): string {
  const [identifier] = childrenOf(extensionIn(extensions, EXTENSIONS.authorityKey));
  return hexOf(childrenOf(identifier).find(({ tag }) => tag === KEY_IDENTIFIER));
}

/** Like OpenSSL, disregards the string type, case and repeated spaces, because some CAs encode their name anew. */
export function nameDigest(name: DerValue | undefined): string {
  const attributes = childrenOf(name).flatMap(childrenOf).map(childrenOf);
  const texts = attributes.map(([type, value]) => {
    const text = value?.content.toString('latin1') ?? '';
    const narrow = value?.tag === BMP_STRING ? text.replaceAll('\0', '') : text;
    return [
      hexOf(type),
      narrow
        .trim()
        .replace(/ +/g, ' ')
        .replace(/[A-Z]/g, (letter) => letter.toLowerCase()),
    ];
  });
  return createHash('sha256').update(JSON.stringify(texts)).digest().toString('base64', 0, 15);
}
