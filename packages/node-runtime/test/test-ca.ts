// A certificate authority for tests, which generates certificates on demand.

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

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const HOUR_MS = 3_600_000;
cryptoProvider.set(webcrypto as never); // typed for browsers, and the DOM types are not loaded

export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export interface TestAuthority {
  /** Issues a certificate for 127.0.0.1. Returns the paths of the certificate, its key and the CA certificate. */
  issue(commonName: string): Promise<CertificateFiles>;
}

export async function newAuthority(name: string): Promise<TestAuthority> {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const now = Date.now();
  const dates = { notBefore: new Date(now - HOUR_MS), notAfter: new Date(now + 24 * HOUR_MS) };
  const issuer = `CN=${name}`;
  const signing = { ...dates, signingAlgorithm: ALGORITHM };
  const extensions = [new BasicConstraintsExtension(true, 2, true)];
  const root = await X509CertificateGenerator.createSelfSigned({
    ...signing,
    serialNumber: '01',
    name: issuer,
    keys,
    extensions,
  });
  let serial = 1;
  return {
    async issue(commonName) {
      const own = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
      const leaf = await X509CertificateGenerator.create({
        ...signing,
        serialNumber: (++serial).toString(16).padStart(2, '0'),
        subject: `CN=${commonName}`,
        issuer,
        publicKey: own.publicKey,
        signingKey: keys.privateKey,
        extensions: [new SubjectAlternativeNameExtension([{ type: 'ip', value: '127.0.0.1' }])],
      });
      const key = PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', own.privateKey), 'PRIVATE KEY');
      return toFiles({ cert: leaf.toString('pem'), key, ca: root.toString('pem') });
    },
  };
}

async function toFiles(texts: CertificateFiles): Promise<CertificateFiles> {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-rpc-tls-'));
  const write = async (name: keyof CertificateFiles) => {
    const path = join(directory, `${name}.pem`);
    await writeFile(path, texts[name]);
    return path;
  };
  return { cert: await write('cert'), key: await write('key'), ca: await write('ca') };
}
