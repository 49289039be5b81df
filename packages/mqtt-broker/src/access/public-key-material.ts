// Recognizes public keys in the forms in which issuers publish them. Anyone could sign tokens with such a "secret".

import { createPublicKey, X509Certificate } from 'node:crypto';

/** PEM and RFC 4716, a JWK in JSON or YAML, an OpenID discovery document, OpenSSH, XML, and the URL of a key set. */
const MARKERS =
  /---- ?BEGIN |\b(kty|jwks_uri)\\?["']?\s*:|"keys"\s*:\s*\[|\b(ssh-(rsa|dss|ed25519)|ecdsa-sha2-)|<(\w+:)?RSAKeyValue|^\s*https?:\/\//;
/** The shortest public key, Ed25519, has 59 base64 digits. */
const ENCODED = /[\w+/-]{56,}/g;

const DER_PARSERS: readonly ((key: Buffer) => unknown)[] = [
  (key) => createPublicKey({ key, format: 'der', type: 'spki' }),
  (key) => createPublicKey({ key, format: 'der', type: 'pkcs1' }),
  (key) => new X509Certificate(key),
];

/** Also looks inside base64 and hexadecimal text. The recursion ends because decoding shortens the input. */
export function hasPublicKey(bytes: Buffer): boolean {
  const text = bytes.toString('latin1').replaceAll('\0', ''); // also reads UTF-16
  if (MARKERS.test(text) || isDer(bytes)) return true;
  const unwrapped = text.replace(/\s|\\[rn]?/g, '');
  const encoded = new Set([text, unwrapped].flatMap((one) => one.match(ENCODED) ?? []));
  return [...encoded].some((one) => hasPublicKey(Buffer.from(one, /^[\da-f]+$/i.test(one) ? 'hex' : 'base64')));
}

function isDer(bytes: Buffer): boolean {
  return DER_PARSERS.some((parse) => {
    try {
      parse(bytes);
      return true;
    } catch {
      return false;
    }
  });
}
