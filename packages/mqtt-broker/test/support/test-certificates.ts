// Generates certificate authorities and certificates for tests.

import 'reflect-metadata'; // before @peculiar/x509, which needs it
import { webcrypto } from 'node:crypto';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  BasicConstraintsExtension,
  cryptoProvider,
  PemConverter,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from '@peculiar/x509';

const KEYS = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const RSA_KEYS = {
  name: 'RSASSA-PKCS1-v1_5',
  modulusLength: 2048,
  publicExponent: new Uint8Array([1, 0, 1]),
  hash: 'SHA-256',
} as const;
const HOUR_MS = 3_600_000;
const crypto = webcrypto;
cryptoProvider.set(crypto as never); // declared with DOM types, which we do not load

export interface Authority {
  /** PEM. */
  readonly cert: string;
  /** Issues a certificate for host names, with its key, both PEM. */
  issue(names: {
    readonly commonName: string;
    readonly hosts?: readonly string[];
    readonly keyType?: 'ec' | 'rsa';
  }): Promise<{ readonly cert: string; readonly key: string }>;
}

export async function newAuthority(name: string): Promise<Authority> {
  const keys = await crypto.subtle.generateKey(KEYS, true, ['sign', 'verify']);
  const issuer = `CN=${name}`;
  const now = Date.now();
  const dates = { notBefore: new Date(now - HOUR_MS), notAfter: new Date(now + 24 * HOUR_MS) };
  const root = await X509CertificateGenerator.createSelfSigned({
    serialNumber: '01',
    name: issuer,
    ...dates,
    signingAlgorithm: KEYS,
    keys,
    extensions: [new BasicConstraintsExtension(true, 2, true)],
  });
  let serial = 1;
  return {
    cert: root.toString('pem'),
    async issue({ commonName, hosts = [], keyType = 'ec' }) {
      const own = await crypto.subtle.generateKey(keyType === 'ec' ? KEYS : RSA_KEYS, true, ['sign', 'verify']);
      const leaf = await X509CertificateGenerator.create({
        serialNumber: (++serial).toString(16).padStart(2, '0'),
        subject: `CN=${commonName}`,
        issuer,
        ...dates,
        signingAlgorithm: KEYS,
        publicKey: own.publicKey,
        signingKey: keys.privateKey,
        extensions: [new SubjectAlternativeNameExtension(hosts.map((value) => ({ type: 'dns', value })))],
      });
      const key = PemConverter.encode(await crypto.subtle.exportKey('pkcs8', own.privateKey), 'PRIVATE KEY');
      return { cert: leaf.toString('pem'), key };
    },
  };
}

/** Writes contents to files of a new directory, and returns their paths under the same names. */
export async function toFiles<Name extends string>(
  contents: Readonly<Record<Name, string | Buffer>>,
): Promise<Record<Name, string>> {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-tls-'));
  const entries = Object.entries<string | Buffer>(contents).map(async ([name, content]) => {
    const path = join(directory, `${name}.pem`);
    await writeFile(path, content);
    return [name, path] as const;
  });
  return Object.fromEntries(await Promise.all(entries)) as Record<Name, string>; // the names that were given
}
