// CA hierarchies with revocation lists, including defective ones.

import 'reflect-metadata'; // before @peculiar/x509, which needs it
import { KeyObject, webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const inHours = (hours: number) => new Date(Date.now() + hours * 3_600_000);
let serials = 0x1000;
x509.cryptoProvider.set(webcrypto as never); // declared with DOM types, which we do not load

export interface Pem {
  readonly pem: string;
}

export interface Issued extends Pem {
  readonly name: string;
  readonly serialNumber: string;
  readonly keys: webcrypto.CryptoKeyPair;
  readonly key: string;
}

/** In hours from now. */
interface Validity {
  readonly from?: number;
  readonly until?: number;
}

interface Options extends Validity {
  /** Default: self-signed. */
  readonly by?: Issued;
  readonly keyOf?: Issued;
  readonly signsLists?: boolean;
}

export async function certificate(name: string, options: Options, extensions: x509.Extension[] = []): Promise<Issued> {
  const { by, keyOf, from = -48, until = 999 } = options;
  const keys = keyOf?.keys ?? (await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']));
  const [serialNumber, signer] = [(serials++).toString(16), by ?? { name, keys }];
  const made = await x509.X509CertificateGenerator.create({
    serialNumber,
    subject: `CN=${name}`,
    issuer: `CN=${signer.name}`,
    notBefore: inHours(from),
    notAfter: inHours(until),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: signer.keys.privateKey,
    extensions: [
      ...extensions,
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(signer.keys.publicKey),
    ],
  });
  const key = String(KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }));
  return { name, serialNumber, keys, key, pem: made.toString('pem') };
}

export function authority(name: string, options: Options = {}): Promise<Issued> {
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const usage = new x509.KeyUsagesExtension(keyCertSign | (options.signsLists === false ? 0 : cRLSign), true);
  return certificate(name, options, [new x509.BasicConstraintsExtension(true, undefined, true), usage]);
}

/** An issuing distribution point with onlyContainsCACerts. */
const ONLY_CAS = new x509.Extension('2.5.29.28', true, Uint8Array.of(0x30, 3, 0x82, 1, 0xff));

export async function list(
  by: Issued,
  revoked: readonly Issued[] = [],
  options: Validity & { isForCas?: boolean } = {},
): Promise<Pem> {
  const { from = -24, until = 500, isForCas } = options;
  const made = await x509.X509CrlGenerator.create({
    issuer: `CN=${by.name}`,
    thisUpdate: inHours(from),
    nextUpdate: inHours(until),
    signingAlgorithm: ALGORITHM,
    signingKey: by.keys.privateKey,
    extensions: [await x509.AuthorityKeyIdentifierExtension.create(by.keys.publicKey), ...(isForCas ? [ONLY_CAS] : [])],
    entries: revoked.map(({ serialNumber }) => ({ serialNumber, revocationDate: inHours(-30), reason: 1 })),
  });
  return { pem: x509.PemConverter.encode(made.rawData, 'X509 CRL') };
}

export const bundle = (parts: readonly Pem[]): string => parts.map(({ pem }) => `${pem}\n`).join('');
