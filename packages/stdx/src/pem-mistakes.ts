// Diagnoses common mistakes in certificate and key files, for which OpenSSL reports only "no start line" or "key values
// mismatch".

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { partsOfPem } from './pem-validity.js';

export interface NamedPem {
  readonly file: string;
  /** The content, as returned by readPemFile(). */
  readonly pem: Buffer;
}

/**
 * Explains why a certificate and a key cannot be used together and how to fix it. Returns undefined if no known mistake
 * applies.
 */
export function mistakeInPair(cert: NamedPem, key: NamedPem): string | undefined {
  return otherThanCertificates(cert) ?? mistakeInKey(key) ?? mistakeInCertificates(cert) ?? mismatch(cert, key);
}

/**
 * Explains what a file without a certificate contains and how to fix it. Returns undefined if the file has a
 * certificate.
 */
export function mistakeInCertificates(given: NamedPem): string | undefined {
  const isReadable = partsOfPem(given.pem).some(({ kind }) => kind === 'certificate');
  if (isReadable) return undefined;
  return otherThanCertificates(given) ?? `the certificate in ${given.file} is incomplete or damaged: copy it again`;
}

function otherThanCertificates(given: NamedPem): string | undefined {
  const labels = labelsIn(given.pem);
  if (labels.some((label) => /^(?:X509 |TRUSTED )?CERTIFICATE$/.test(label))) return undefined;
  const { file } = given;
  if (labels.includes('PKCS7')) return `${file} is a PKCS#7 file: ${makesPem('pkcs7 -print_certs', file)}`;
  return labels.length > 0 ? `${file} has no certificate, but a ${labels.join(' and a ')}` : binaryForm(given);
}

function mistakeInKey(given: NamedPem): string | undefined {
  const { file, pem } = given;
  const labels = labelsIn(pem);
  if (labels.includes('ENCRYPTED PRIVATE KEY') || /^Proc-Type: 4,ENCRYPTED/m.test(pem.toString('latin1')))
    return `the private key ${file} has a passphrase, which is not supported: remove it with \`openssl pkey -in ${file} -out NEW_FILE\`, and make the new file readable only by the server`;
  if (labels.some((label) => label.endsWith('PRIVATE KEY'))) return undefined;
  return labels.length > 0 ? `${file} has no private key, but a ${labels.join(' and a ')}` : binaryForm(given);
}

function mismatch(cert: NamedPem, key: NamedPem): string | undefined {
  try {
    const privateKey = createPrivateKey(key.pem);
    const certificates = partsOfPem(cert.pem).filter(({ kind }) => kind === 'certificate');
    const own = certificates.findIndex(({ pem }) => new X509Certificate(pem).checkPrivateKey(privateKey));
    if (own < 0) return `the private key ${key.file} matches no certificate in ${cert.file}`;
    if (own === 0) return undefined;
    return `${cert.file} has its certificates in the wrong order: put the certificate of "${certificates[own]?.name}", which matches the private key ${key.file}, first, followed by the CA certificates`;
  } catch {
    return undefined; // OpenSSL cannot parse the input, and reports that itself
  }
}

const labelsIn = (pem: Buffer): readonly string[] =>
  Array.from(pem.toString('latin1').matchAll(/-----BEGIN ([^-]+)-----/g), ([, label = '']) => label);

/** The start of a DER sequence: its tag and length. */
const SEQUENCE = String.raw`^\x30(?:[\x00-\x80]|\x81.|\x82..|\x83...|\x84....)`;
const INTEGER = String.raw`\x02\x01`;
const PKCS12 = new RegExp(String.raw`${SEQUENCE}${INTEGER}\x03`, 's');
/** PKCS #1 and #8 start with version 0, and SEC 1 with version 1. */
const PRIVATE_KEY = new RegExp(String.raw`${SEQUENCE}${INTEGER}[\x00\x01]`, 's');
/** The object identifier of signed data, 1.2.840.113549.1.7.2. */
const PKCS7 = new RegExp(String.raw`${SEQUENCE}\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02`, 's');
const JAVA_KEY_STORE = /^\xfe\xed\xfe\xed/;

function binaryForm({ file, pem }: NamedPem): string {
  const start = pem.toString('latin1', 0, 32);
  if (PKCS12.test(start))
    return `${file} is a PKCS#12 file: ${makesPem('pkcs12 -nodes', file)}, for certificate and key`;
  if (PKCS7.test(start)) return `${file} is a PKCS#7 file: ${makesPem('pkcs7 -inform der -print_certs', file)}`;
  if (PRIVATE_KEY.test(start)) return `${file} is a private key in DER: ${makesPem('pkey -inform der', file)}`;
  if (JAVA_KEY_STORE.test(start))
    return `${file} is a Java key store: convert it to PKCS#12 with \`keytool -importkeystore -srckeystore ${file} -destkeystore NEW_FILE.p12 -deststoretype pkcs12\`, and then to PEM with \`openssl pkcs12 -nodes -in NEW_FILE.p12 -out NEW_FILE\``;
  return `${file} is not a PEM file, which has lines such as -----BEGIN CERTIFICATE-----`;
}

const makesPem = (command: string, file: string): string =>
  `convert it to PEM with \`openssl ${command} -in ${file} -out NEW_FILE\``;
