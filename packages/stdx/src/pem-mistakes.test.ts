import { generateKeyPairSync } from 'node:crypto';
import { expect, it } from '@jest/globals';
import { mistakeInCertificates, mistakeInPair } from './pem-mistakes.js';

const CERTIFICATE = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
const { privateKey } = generateKeyPairSync('ed25519');
const KEY = String(privateKey.export({ type: 'pkcs8', format: 'pem' }));
const named = (file: string, content: string | Buffer) => ({ file, pem: Buffer.from(content) });
const der = (hex: string) => Buffer.from(`308209ef${hex}`, 'hex');

it.each([
  [
    'a PKCS#12 file',
    der('0201033082'),
    /^a is a PKCS#12 file: convert it to PEM with `openssl pkcs12 -nodes -in a -out NEW_FILE`/,
  ],
  [
    'a PKCS#7 file in DER',
    der('06092a864886f70d010702'),
    /^a is a PKCS#7 file: convert it to PEM with `openssl pkcs7 -inform der -print_/,
  ],
  [
    'a PKCS#7 file',
    '-----BEGIN PKCS7-----\n',
    /^a is a PKCS#7 file: convert it to PEM with `openssl pkcs7 -print_certs -in a -out NEW_FILE`/,
  ],
  [
    'a key in DER',
    privateKey.export({ type: 'pkcs8', format: 'der' }),
    /^a is a private key in DER: convert it to PEM with `openssl pkey/,
  ],
  [
    'a key store of Java',
    Buffer.from('feedfeed00000002', 'hex'),
    /^a is a Java key store: .*`keytool .*`openssl pkcs12/,
  ],
  ['a request', '-----BEGIN CERTIFICATE REQUEST-----\n', /^a has no certificate, but a CERTIFICATE REQUEST$/],
  ['the key', KEY, /^a has no certificate, but a PRIVATE KEY$/],
  ['damaged', CERTIFICATE, /^the certificate in a is incomplete or damaged/],
  ['no file of certificates', 'hello', /^a is not a PEM file/],
])('The mistake is named if the certificate is %s', (_name, content, message) => {
  expect(mistakeInCertificates(named('a', content))).toMatch(message);
  expect(mistakeInPair(named('a', content), named('key', KEY))).toMatch(message);
});

it.each([
  ['the certificate', CERTIFICATE, /^b has no private key, but a CERTIFICATE$/],
  ['locked', '-----BEGIN ENCRYPTED PRIVATE KEY-----\n', /^the private key b has a passphrase/],
  ['in DER', der('020100300d'), /^b is a private key in DER/],
])('The mistake is named if the key is %s', (_name, content, message) => {
  expect(mistakeInPair(named('a', CERTIFICATE), named('b', content))).toMatch(message);
});
