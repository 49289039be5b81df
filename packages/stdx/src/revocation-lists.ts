// Finds certificates in revocation lists, which Node.js cannot parse (RFC 5280 §4.1, §5.1):
//
//   revocation list   SEQ { SEQ { version?, algorithm, issuer, thisUpdate, nextUpdate?, SEQ { SEQ { serial, … }, … }?,
//                       [0] extensions? }, algorithm, signature }

import { createHash, verify, type X509Certificate } from 'node:crypto';
import { type DerValue, derFieldsOf, derValuesIn, type PemPart } from './pem-validity.js';

const INTEGER = 0x02;
const SEQUENCE = 0x30;
const VERSION = 0xa0;
const LIST_EXTENSIONS = 0xa0;
const CERTIFICATE_EXTENSIONS = 0xa3;
const KEY_IDENTIFIER = 0x80;
const BMP_STRING = 0x1e;

/** Object identifiers, as hexadecimal DER. */
const EXTENSIONS = {
  subjectKey: '551d0e',
  authorityKey: '551d23',
  deltaList: '551d1b',
  distributionPoint: '551d1c',
} as const;
const DIGESTS: Readonly<Record<string, string | null>> = {
  '2a864886f70d010105': 'sha1', // RSA
  '2a864886f70d01010b': 'sha256',
  '2a864886f70d01010c': 'sha384',
  '2a864886f70d01010d': 'sha512',
  '2a8648ce3d040302': 'sha256', // ECDSA
  '2a8648ce3d040303': 'sha384',
  '2a8648ce3d040304': 'sha512',
  '2b6570': null, // Ed25519
};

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

/** Returns what they have as their `issuerKey`. @internal */
export function subjectKeyOf(der: Buffer): string {
  const extensions = certificateFields(der).find(({ tag }) => tag === CERTIFICATE_EXTENSIONS);
  return hexOf(childrenOf(extensionIn(extensions, EXTENSIONS.subjectKey))[0]);
}

export class RevocationList {
  readonly part: PemPart;
  readonly issuer: string;
  /** A list replaces the earlier ones of its scope. */
  readonly scope: string;
  /** OpenSSL ignores delta lists. */
  readonly isDelta: boolean;
  readonly issuerKey: string;
  readonly digest: string;
  readonly #der: Buffer;
  readonly #entries: DerValue | undefined;
  #serials: ReadonlySet<string> | undefined;

  constructor(part: PemPart) {
    this.part = part;
    this.#der = Buffer.from(part.pem.replace(/-----[^-]+-----/g, ''), 'base64');
    this.digest = createHash('sha256').update(this.#der).digest('base64');
    const fields = derFieldsOf(this.#der);
    const [, issuer, ...rest] = fields[0]?.tag === INTEGER ? fields.slice(1) : fields;
    const extensions = rest.find(({ tag }) => tag === LIST_EXTENSIONS);
    this.issuer = nameDigest(issuer);
    this.issuerKey = issuerKeyIn(extensions);
    this.#entries = rest.find(({ tag }) => tag === SEQUENCE);
    this.scope = [this.issuer, this.issuerKey, hexOf(extensionIn(extensions, EXTENSIONS.distributionPoint))].join();
    this.isDelta = extensionIn(extensions, EXTENSIONS.deltaList) !== undefined;
  }

  has({ issuer, issuerKey, serial }: CertificateId): boolean {
    if (issuer !== this.issuer || (issuerKey && this.issuerKey && issuerKey !== this.issuerKey)) return false;
    this.#serials ??= new Set(childrenOf(this.#entries).map((entry) => hexOf(childrenOf(entry)[0])));
    return this.#serials.has(serial);
  }

  /** True also for an algorithm that only OpenSSL can check. */
  mayBeSignedBy(signer: X509Certificate): boolean {
    const [signed, algorithm, signature] = childrenOf(derValuesIn(this.#der)[0]);
    const digest = DIGESTS[hexOf(childrenOf(algorithm)[0])];
    if (digest === undefined || !signed || !signature) return true;
    try {
      return verify(digest, signed.encoding, signer.publicKey, signature.content.subarray(1));
    } catch {
      return false; // a key of another type
    }
  }
}

const childrenOf = (value: DerValue | undefined): readonly DerValue[] => (value ? derValuesIn(value.content) : []);
const hexOf = (value: DerValue | undefined): string => value?.content.toString('hex') ?? '';

function certificateFields(der: Buffer): readonly DerValue[] {
  const fields = derFieldsOf(der);
  return fields[0]?.tag === VERSION ? fields.slice(1) : fields;
}

function extensionIn(extensions: DerValue | undefined, id: string): DerValue | undefined {
  const all = childrenOf(childrenOf(extensions)[0]).map(childrenOf);
  return all.find(([name]) => hexOf(name) === id)?.at(-1);
}

function issuerKeyIn(extensions: DerValue | undefined): string {
  const [identifier] = childrenOf(extensionIn(extensions, EXTENSIONS.authorityKey));
  return hexOf(childrenOf(identifier).find(({ tag }) => tag === KEY_IDENTIFIER));
}

/** Like OpenSSL, disregards the string type, case and repeated spaces, because some CAs encode their name anew. */
function nameDigest(name: DerValue | undefined): string {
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
