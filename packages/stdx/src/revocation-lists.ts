// Finds certificates in revocation lists, which Node.js cannot parse (RFC 5280 §4.1, §5.1):
//
//   revocation list   SEQ { SEQ { version?, algorithm, issuer, thisUpdate, nextUpdate?, SEQ { SEQ { serial, … }, … }?,
//                       [0] extensions? }, algorithm, signature }

import { createHash, verify, type X509Certificate } from 'node:crypto';
import { type DerValue, derFieldsOf, derValuesIn, type PemPart } from './pem-validity.js';
import {
  type CertificateId,
  childrenOf,
  EXTENSIONS,
  extensionIn,
  hexOf,
  issuerKeyIn,
  nameDigest,
} from './x509-names.js';

export { type CertificateId, certificateIdOf, subjectOf } from './x509-names.js';

const INTEGER = 0x02;
const SEQUENCE = 0x30;
const LIST_EXTENSIONS = 0xa0;

/** By the object identifier of the signature algorithm. */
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

export class RevocationList {
  readonly part: PemPart;
  readonly issuer: string;
  /** A list replaces the earlier ones of its scope. */
  readonly scope: string;
  /** OpenSSL ignores delta lists. */
  readonly isDelta: boolean;
  /** Whether it may cover only some certificates of its CA. @internal */
  readonly isPartial: boolean;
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
    this.isPartial = extensionIn(extensions, EXTENSIONS.distributionPoint) !== undefined;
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
