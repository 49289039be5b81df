// The SCRAM-SHA-256 verifier of a password (RFC 5802 §3, RFC 7677), in the RFC 5803 format that PostgreSQL also uses:
//
//   SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>      salt and keys in base64

import { createHash, createHmac, pbkdf2, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import { assert } from '@robustmq/stdx/assert';
import { MqttError } from '../protocol/errors.js';
import { secretBytes } from './password-hash.js';
import { saslPrep } from './sasl-prep.js';

const derive = promisify(pbkdf2);

export interface ScramVerifier {
  readonly iterations: number;
  readonly salt: Buffer;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

/**
 * RFC 7677 asks for at least 4,096 and advises 15,000. The client computes the iterations and may be a small device.
 */
export const SCRAM_ITERATIONS = 15_000;
const ITERATIONS_MIN = 4096;
const ITERATIONS_MAX = 10_000_000;
assert(
  SCRAM_ITERATIONS >= ITERATIONS_MIN && SCRAM_ITERATIONS <= ITERATIONS_MAX,
  'the default parameters must be within the parser limits',
);
const KEY_BYTES = 32;
/**
 * A longer password is checked only against the slower hash. SASLprep is costly, and the password comes from an
 * unauthenticated client.
 */
const PASSWORD_BYTES_MAX = 1024;

/** A dummy verifier that no password matches. It makes every failed check take the same time. @internal */
export const DUMMY_VERIFIER: ScramVerifier = {
  iterations: SCRAM_ITERATIONS,
  salt: Buffer.alloc(16),
  storedKey: Buffer.alloc(KEY_BYTES),
  serverKey: Buffer.alloc(KEY_BYTES),
};

export const hmac = (key: Buffer, text: string | Buffer): Buffer => createHmac('sha256', key).update(text).digest();
export const sha256 = (bytes: Buffer): Buffer => createHash('sha256').update(bytes).digest();

/** Derives a verifier. `salt` must be 16 random bytes. Errors: INVALID_OPTION if SASLprep prohibits the password. */
export async function scramVerifierOf(
  password: string,
  { salt, iterations = SCRAM_ITERATIONS }: { readonly salt: Buffer; readonly iterations?: number },
): Promise<ScramVerifier> {
  const prepared = saslPrep(password);
  if (prepared === undefined) {
    throw new MqttError('INVALID_OPTION', 'the password contains characters that SASLprep prohibits (RFC 4013)');
  }
  const salted = await derive(secretBytes(prepared), salt, iterations, KEY_BYTES, 'sha256');
  return { iterations, salt, storedKey: sha256(hmac(salted, 'Client Key')), serverKey: hmac(salted, 'Server Key') };
}

/** Returns whether the verifier was derived from this password. */
export async function matchesScramVerifier(
  password: Buffer,
  { salt, iterations, storedKey }: ScramVerifier,
): Promise<boolean> {
  if (password.length > PASSWORD_BYTES_MAX) return false;
  const prepared = saslPrep(password.toString('utf8'));
  if (prepared === undefined) return false;
  const salted = await derive(secretBytes(prepared), salt, iterations, KEY_BYTES, 'sha256');
  return timingSafeEqual(sha256(hmac(salted, 'Client Key')), storedKey);
}

export function formatScramVerifier({ iterations, salt, storedKey, serverKey }: ScramVerifier): string {
  const [s, stored, server] = [salt, storedKey, serverKey].map((bytes) => bytes.toString('base64'));
  return `SCRAM-SHA-256$${iterations}:${s}$${stored}:${server}`;
}

/** Parses a verifier string. Returns undefined if it is invalid. */
export function parseScramVerifier(text: string): ScramVerifier | undefined {
  const [, count, salt = '', stored = '', server = ''] =
    /^SCRAM-SHA-256\$(\d{1,8}):([\w+/=]+)\$([\w+/=]+):([\w+/=]+)$/.exec(text) ?? [];
  const iterations = Number(count);
  const verifier = {
    iterations,
    salt: Buffer.from(salt, 'base64'),
    storedKey: Buffer.from(stored, 'base64'),
    serverKey: Buffer.from(server, 'base64'),
  };
  const legal = iterations >= ITERATIONS_MIN && iterations <= ITERATIONS_MAX && verifier.salt.length >= 8;
  return legal && verifier.storedKey.length === KEY_BYTES && verifier.serverKey.length === KEY_BYTES
    ? verifier
    : undefined;
}
