// The password hashes of other brokers, as EMQX computes them (its apps/emqx/src/emqx_passwd.erl): hexadecimal in either
// case, with a salt whose text is hashed as it is, even if it looks hexadecimal.

import { MqttError } from '../protocol/errors.js';
import {
  formatPasswordHash,
  type ImportedHash,
  ITERATIONS_MAX,
  parsePasswordHash,
  verifyPassword,
} from './password-hash.js';
import { newPasswords } from './password-hash-queue.js';

/** @internal */
export type HashAlgorithm =
  | { readonly name: 'sha256' | 'sha512'; readonly saltPosition: 'prefix' | 'suffix' | 'disable' }
  | { readonly name: 'pbkdf2'; readonly macFun: ImportedHash['digest']; readonly iterations: number };

const HEX_DIGITS = { sha256: 64, sha512: 128 } as const;

const invalid = (why: string): MqttError => new MqttError('INVALID_OPTION', why);

/** @internal Errors: INVALID_OPTION, whose message never quotes the hash. */
export function importHash(algorithm: HashAlgorithm, { hash, salt }: { hash: string; salt: string }): ImportedHash {
  if (/^\$2[abxy]?\$/.test(hash))
    throw invalid('the hash is bcrypt, which is not supported: give this user a new password');
  if (!/^([\da-f]{2})+$/i.test(hash)) throw invalid('the hash is not hexadecimal');
  const parts = { kind: 'imported', salt: Buffer.from(salt), key: Buffer.from(hash, 'hex') } as const;
  let imported: ImportedHash;
  if (algorithm.name === 'pbkdf2') {
    const { macFun: digest, iterations } = algorithm;
    if (!Number.isInteger(iterations) || iterations < 1 || iterations > ITERATIONS_MAX)
      throw invalid(`the number of iterations must be from 1 to ${ITERATIONS_MAX}`);
    imported = { ...parts, digest, salting: iterations };
  } else {
    const { name: digest, saltPosition } = algorithm;
    if (hash.length !== HEX_DIGITS[digest])
      throw invalid(
        `the hash has ${hash.length} digits, but one of ${digest} has ${HEX_DIGITS[digest]}: check the algorithm`,
      );
    imported =
      saltPosition === 'disable'
        ? { ...parts, digest, salt: Buffer.alloc(0), salting: 'prefix' }
        : { ...parts, digest, salting: saltPosition };
  }
  if (parsePasswordHash(formatPasswordHash(imported)) === undefined)
    throw invalid('the hash must have 16 to 1,024 bytes, and the salt at most 1,024');
  return imported;
}

/** @internal */
export const matchesImported = (password: string, hash: ImportedHash): Promise<boolean> =>
  newPasswords.run(() => verifyPassword(Buffer.from(password), hash));
