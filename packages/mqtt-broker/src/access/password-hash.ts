// Creates, parses and verifies password hashes. hashPassword() produces this format:
//
//   scrypt$N$r$p$salt$key     N, r, p decimal; salt and key in base64url
//
// The mosquitto_passwd formats (Mosquitto's libcommon/password_common.c) are also supported, with salt and key in
// base64:
//
//   $6$salt$key                               SHA-512 of password and salt. Mosquitto 1.
//   $7$iterations$salt$key                    PBKDF2 with SHA-512. Mosquitto 2.
//   $argon2id$v=19$m=KiB,t=passes,p=lanes$salt$key      unpadded base64. Mosquitto 2.1, if built with Argon2.
//
// Generated passwords use the $6$ format, which earlier releases can verify too. An imported hash (imported-hash.ts)
// has this one, where `salting` is the position of the salt, or the number of iterations of PBKDF2:
//
//   imported$digest$salting$salt$key          salt and key in base64; the salt may be empty

import { createHash, getFips, pbkdf2, pbkdf2Sync, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import { check, MqttError } from '../protocol/errors.js';
import { argon2id } from './argon2id.js';
import { newPasswords } from './password-hash-queue.js';

const deriveScrypt = promisify<Buffer, Buffer, number, { N: number; r: number; p: number; maxmem: number }, Buffer>(
  scrypt,
);
const derivePbkdf2 = promisify(pbkdf2);

export interface SaltAndKey {
  readonly salt: Buffer;
  readonly key: Buffer;
}

export interface ScryptHash extends SaltAndKey {
  readonly kind: 'scrypt';
  readonly cost: number;
  readonly blockSize: number;
  readonly parallelization: number;
}

export const IMPORTED_DIGESTS = ['sha1', 'sha224', 'sha256', 'sha384', 'sha512'] as const;

export interface ImportedHash extends SaltAndKey {
  readonly kind: 'imported';
  readonly digest: 'sha1' | 'sha224' | 'sha256' | 'sha384' | 'sha512';
  /** The position of the salt in a single digest, or the number of iterations of PBKDF2. */
  readonly salting: 'prefix' | 'suffix' | number;
}

export type PasswordHash =
  | ScryptHash
  | ImportedHash
  | (SaltAndKey & { readonly kind: 'sha512' })
  | (SaltAndKey & { readonly kind: 'pbkdf2'; readonly iterations: number })
  | (SaltAndKey & {
      readonly kind: 'argon2id';
      readonly memoryKiB: number;
      readonly passes: number;
      readonly lanes: number;
    });

/** One of the minimum scrypt settings in OWASP's Password Storage Cheat Sheet. Uses 16 MiB and takes 0.1 to 0.2 s. */
const COST = { cost: 2 ** 14, blockSize: 8, parallelization: 5 } as const;
const COST_MAX = 2 ** 20;
/** Limits scrypt's memory, 128 bytes × cost × block size, to 1 GiB. */
const BLOCKS_MAX = 2 ** 23;
export const ITERATIONS_MAX = 10_000_000;
/** Mosquitto uses 101 iterations, which take about 0.25 ms. */
const QUICK_ITERATIONS_MAX = 1000;
const ARGON2_KIB_MAX = 2 ** 20;
const ARGON2_PASSES_MAX = 16;
const LANES_MAX = 16;
const KEY_BYTES = 32;
const SHA512_BYTES = 64;
const SALT_BYTES_MAX = 1024;
const KEY_BYTES_MAX = 1024;
assert(
  COST.cost <= COST_MAX && COST.cost * COST.blockSize <= BLOCKS_MAX,
  'the default parameters must be within the parser limits',
);

/** A dummy hash that no password matches. It makes the check of an unknown user take the usual time. */
export const DUMMY_HASH: PasswordHash = {
  kind: 'scrypt',
  ...COST,
  salt: Buffer.alloc(16),
  key: Buffer.alloc(KEY_BYTES),
};

/** Encodes a secret outside Node's buffer pool, where it would remain as long as its neighbors. */
export const secretBytes = (text: string): Buffer => Buffer.alloc(Buffer.byteLength(text), text);

/** Returns the hash of a password, for `auth.users`. Default `salt`: 16 random bytes. Errors: INVALID_ARGUMENT. */
export async function hashPassword(password: string, salt: Buffer = randomBytes(16)): Promise<string> {
  const bytes = typeof password === 'string' ? secretBytes(password) : check.bytes('password', password);
  if (getFips())
    throw new MqttError(
      'INVALID_ARGUMENT',
      'a chosen password cannot be hashed, because OpenSSL has no scrypt in FIPS mode. Use a generated password, a token or a certificate',
    );
  const hash: PasswordHash = { kind: 'scrypt', ...COST, salt: check.bytes('salt', salt), key: Buffer.alloc(KEY_BYTES) };
  return formatPasswordHash({ ...hash, key: await newPasswords.run(() => derive(bytes, hash)) });
}

/** Returns 128 random bits as 27 letters and digits. The prefix keeps a spreadsheet from reading it as a number. */
export function generatePassword(): string {
  const bits = BigInt(`0x${randomBytes(16).toString('hex')}`);
  return `pw${bits.toString(36).padStart(25, '0')}`;
}

/** Only for a result of generatePassword(), which cannot be guessed however fast its hash is. */
export function hashGeneratedPassword(password: string): string {
  const salt = randomBytes(12);
  return formatPasswordHash({ kind: 'sha512', salt, key: sha512(secretBytes(password), salt) });
}

/**
 * Returns whether the hash is not scrypt, or has a lower cost than hashPassword() uses. An imported hash stays as it
 * is, because scrypt would take hours to admit a large fleet after a restart.
 */
export function isOutdated(hash: PasswordHash): boolean {
  if (hash.kind !== 'scrypt') return hash.kind !== 'imported';
  return hash.cost * hash.blockSize * hash.parallelization < COST.cost * COST.blockSize * COST.parallelization;
}

/** Formats a hash. The inverse of parsePasswordHash(). */
export function formatPasswordHash(hash: PasswordHash): string {
  const salt = hash.salt.toString('base64');
  const key = hash.key.toString('base64');
  switch (hash.kind) {
    case 'sha512':
      return `$6$${salt}$${key}`;
    case 'pbkdf2':
      return `$7$${hash.iterations}$${salt}$${key}`;
    case 'imported':
      return ['imported', hash.digest, hash.salting, salt, key].join('$');
    case 'argon2id': {
      const costs = `m=${hash.memoryKiB},t=${hash.passes},p=${hash.lanes}`;
      return `$argon2id$v=19$${costs}$${unpadded(salt)}$${unpadded(key)}`;
    }
    case 'scrypt': {
      const { cost, blockSize, parallelization } = hash;
      const bytes = [hash.salt.toString('base64url'), hash.key.toString('base64url')];
      return ['scrypt', cost, blockSize, parallelization, ...bytes].join('$');
    }
  }
}

/** Parses a hash string. Returns undefined if the format is not supported. */
export function parsePasswordHash(text: string): PasswordHash | undefined {
  const [scheme, second = '', ...rest] = text.split('$', 8);
  if (scheme === 'scrypt') return parseScrypt([second, ...rest]);
  if (scheme === 'imported') return parseImported([second, ...rest]);
  if (scheme !== '') return undefined;
  if (second === '6') return parseSha512(rest);
  if (second === '7') return parsePbkdf2(rest);
  return second === 'argon2id' ? parseArgon2(rest) : undefined;
}

/** Verifies a password synchronously if the hash takes about a millisecond or less. Returns false for slower hashes. */
export function fitsQuickHash(password: Buffer, hash: PasswordHash): boolean {
  const { kind, salt, key } = hash;
  if (kind === 'sha512') return timingSafeEqual(sha512(password, salt), key);
  if (kind === 'imported')
    return (
      password.length > 0 && typeof hash.salting === 'string' && timingSafeEqual(saltedDigest(password, hash), key)
    );
  const isQuick = kind === 'pbkdf2' && hash.iterations <= QUICK_ITERATIONS_MAX && key.length <= SHA512_BYTES;
  return isQuick && timingSafeEqual(pbkdf2Sync(password, salt, hash.iterations, key.length, 'sha512'), key);
}

const sha512 = (password: Buffer, salt: Buffer): Buffer => createHash('sha512').update(password).update(salt).digest();

function saltedDigest(password: Buffer, { digest, salting, salt }: ImportedHash): Buffer {
  const [first, second] = salting === 'prefix' ? [salt, password] : [password, salt];
  return createHash(digest).update(first).update(second).digest();
}

/** Whether a wrong password must also pay for DUMMY_HASH, so that guessing is slow, and timing reveals no user. */
export const isCheap = ({ kind }: PasswordHash): boolean =>
  kind === 'sha512' || kind === 'pbkdf2' || kind === 'imported';

/** Must be called from a PasswordHashQueue job. A stored user has no empty password, even if its imported hash is of one. */
export async function verifyPassword(password: Buffer, hash: PasswordHash): Promise<boolean> {
  const key = await derive(password, hash);
  assert(key.length === hash.key.length, 'the derived key must be as long as the stored key');
  return timingSafeEqual(key, hash.key) && (hash.kind !== 'imported' || password.length > 0);
}

function parseScrypt([N, r, p, ...rest]: readonly string[]): PasswordHash | undefined {
  const cost = countOf(N);
  const blockSize = countOf(r);
  const parallelization = countOf(p);
  if (cost < 2 || cost > COST_MAX || (cost & (cost - 1)) !== 0) return undefined;
  if (blockSize < 1 || blockSize > 32 || cost * blockSize > BLOCKS_MAX) return undefined;
  if (parallelization < 1 || parallelization > 16) return undefined;
  return withSaltAndKey(rest, { kind: 'scrypt', cost, blockSize, parallelization });
}

function parseSha512(rest: readonly string[]): PasswordHash | undefined {
  const hash = withSaltAndKey(rest, { kind: 'sha512' });
  return hash?.key.length === SHA512_BYTES ? hash : undefined;
}

function parsePbkdf2([count, ...rest]: readonly string[]): PasswordHash | undefined {
  const iterations = countOf(count);
  if (iterations < 1 || iterations > ITERATIONS_MAX) return undefined;
  return withSaltAndKey(rest, { kind: 'pbkdf2', iterations });
}

function parseImported([name, how, saltText = '', keyText = '', ...more]: readonly string[]): PasswordHash | undefined {
  const digest = IMPORTED_DIGESTS.find((known) => known === name);
  const salting = how === 'prefix' || how === 'suffix' ? how : countOf(how);
  const salt = bytesOf(saltText);
  const key = bytesOf(keyText);
  if (digest === undefined || more.length > 0 || salt.length > SALT_BYTES_MAX) return undefined;
  const isLegal =
    typeof salting === 'string'
      ? (digest === 'sha256' && key.length === KEY_BYTES) || (digest === 'sha512' && key.length === SHA512_BYTES)
      : salting >= 1 && salting <= ITERATIONS_MAX && key.length >= 16 && key.length <= KEY_BYTES_MAX;
  return isLegal ? { kind: 'imported', digest, salting, salt, key } : undefined;
}

function parseArgon2([version, costs = '', ...rest]: readonly string[]): PasswordHash | undefined {
  const [, m, t, p] = /^m=(\d+),t=(\d+),p=(\d+)$/.exec(costs) ?? [];
  const memoryKiB = countOf(m);
  const passes = countOf(t);
  const lanes = countOf(p);
  if (version !== 'v=19' || lanes < 1 || lanes > LANES_MAX) return undefined;
  if (passes < 1 || passes > ARGON2_PASSES_MAX || memoryKiB < 8 * lanes || memoryKiB > ARGON2_KIB_MAX) return undefined;
  return withSaltAndKey(rest, { kind: 'argon2id', memoryKiB, passes, lanes });
}

/**
 * Parses the last two fields, salt and key. Returns undefined for extra fields, invalid base64 or an invalid length.
 */
function withSaltAndKey<Costs extends { readonly kind: PasswordHash['kind'] }>(
  [saltText = '', keyText = '', ...more]: readonly string[],
  costs: Costs,
): (Costs & SaltAndKey) | undefined {
  const salt = bytesOf(saltText);
  const key = bytesOf(keyText);
  const isLegal = salt.length >= 8 && salt.length <= SALT_BYTES_MAX && key.length >= 16 && key.length <= KEY_BYTES_MAX;
  return isLegal && more.length === 0 ? { ...costs, salt, key } : undefined;
}

/** Parses a positive integer. Returns 0, which is never a valid count, for any other text. */
const countOf = (text = ''): number => (/^[1-9]\d{0,9}$/.test(text) ? Number(text) : 0);

/**
 * Decodes base64 or base64url, padded or not. Returns an empty buffer for invalid text, which Buffer.from() alone would
 * partly decode.
 */
function bytesOf(text: string): Buffer {
  const isBase64 = /^(?:[A-Za-z0-9+/]+|[\w-]+)={0,2}$/.test(text) && unpadded(text).length % 4 !== 1;
  return Buffer.from(isBase64 ? text : '', 'base64');
}

const unpadded = (base64: string): string => base64.replace(/={1,2}$/, '');

async function derive(password: Buffer, hash: PasswordHash): Promise<Buffer> {
  const { salt, key } = hash;
  switch (hash.kind) {
    case 'sha512':
      return sha512(password, salt);
    case 'pbkdf2':
      return derivePbkdf2(password, salt, hash.iterations, key.length, 'sha512');
    case 'imported':
      return typeof hash.salting === 'string'
        ? saltedDigest(password, hash)
        : derivePbkdf2(password, salt, hash.salting, key.length, hash.digest);
    case 'argon2id':
      return argon2id(password, { ...hash, keyBytes: key.length });
    case 'scrypt': {
      const { cost: N, blockSize: r, parallelization: p } = hash;
      return deriveScrypt(password, salt, key.length, { N, r, p, maxmem: 256 * r * (N + p) + MiB });
    }
  }
}
