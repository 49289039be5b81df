import crypto, { createHash, randomBytes } from 'node:crypto';
import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { formatPasswordHash, hashPassword, isOutdated, parsePasswordHash, verifyPassword } from './password-hash.js';

const SALT = randomBytes(12);
const SHA512_OF_PASS = `$6$${SALT.toString('base64')}$${createHash('sha512').update('pass').update(SALT).digest('base64')}`;

/** Hashes of the password from other programs. */
const FOREIGN = [
  ['mosquitto_passwd of Mosquitto 1', 'pass', SHA512_OF_PASS],
  [
    'mosquitto_passwd of Mosquitto 2.0',
    'pass',
    '$7$101$DvbMN9AH7gzvVifO$h5dry9Fhj7NfHmYcqGcF32W7Gx976cn0odsyUkjbrx+h9a89K9YtyJWSi4BU6//pBI2XCbk/Zd9EarwUK2HGnQ==',
  ],
  [
    'libargon2 with several passes and lanes',
    'pässword',
    '$argon2id$v=19$m=64,t=3,p=2$c2FsdHNhbHRzYWx0$whsXv3BOvy98RNQfJRz8bB2jr37fy45dtc7SWV8PVp0',
  ],
] as const;

/** Each takes seconds of CPU time, because this Node version may lack native Argon2. */
const COSTLY = [
  'libargon2 with the costs of Mosquitto 2.1',
  'pass',
  '$argon2id$v=19$m=47104,t=1,p=1$AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8gISIjJCUmJygpKissLS4vMDEyMzQ1Njc4OTo7PD0+Pw$qrrdM4jE6yD531jbVtFPi6/CypE6BrY2MnHiICfEfUsDOzY5N7Cz77y6TAr88J3bRYObplDk2oM43YbldT4Smg',
] as const;
const COSTLY_MS_MAX = 600_000;

describe('A password hash', () => {
  it.each([...FOREIGN, COSTLY])(
    'from %s accepts the right password',
    async (_name, password, text) => {
      const hash = parsePasswordHash(text) ?? fail();
      expect(await verifyPassword(Buffer.from(password), hash)).toBe(true);
      expect(formatPasswordHash(hash)).toBe(text);
      expect(isOutdated(hash)).toBe(true);
    },
    COSTLY_MS_MAX,
  );

  it.each(FOREIGN)('from %s rejects other passwords', async (_name, password, text) => {
    const hash = parsePasswordHash(text) ?? fail();
    expect(await verifyPassword(Buffer.from(`${password}x`), hash)).toBe(false);
  });

  it('with Argon2 uses the fallback if the OpenSSL of Node lacks Argon2', async () => {
    const before = Object.getOwnPropertyDescriptor(crypto, 'argon2');
    const code = 'ERR_CRYPTO_ARGON2_NOT_SUPPORTED';
    const argon2 = () => {
      throw Object.assign(new Error('Argon2 algorithm not supported'), { code });
    };
    Object.defineProperty(crypto, 'argon2', { value: argon2, configurable: true });
    try {
      const [, password, text] = FOREIGN[2];
      expect(await verifyPassword(Buffer.from(password), parsePasswordHash(text) ?? fail())).toBe(true);
    } finally {
      Reflect.deleteProperty(crypto, 'argon2');
      if (before) Object.defineProperty(crypto, 'argon2', before);
    }
  });

  it('from RobustMQ has the minimum cost that OWASP recommends', async () => {
    const text = await hashPassword('pass', SALT);
    expect(text).toMatch(/^scrypt\$16384\$8\$5\$/);
    expect(isOutdated(parsePasswordHash(text) ?? fail())).toBe(false);
  });

  const salt = 'c2FsdHNhbHRzYWx0';
  const key = 'A'.repeat(32);
  it.each([
    ['a number that is none', `scrypt$16384$8.5$1$${salt}$${key}`],
    ['a number in another notation', `scrypt$0x4000$8$1$${salt}$${key}`],
    ['a cost that is no power of two', `scrypt$16383$8$1$${salt}$${key}`],
    ['4 GiB for each check', `scrypt$1048576$32$1$${salt}$${key}`],
    ['a key with a foreign character', `scrypt$16384$8$1$${salt}$${key}!AAA`],
    ['a key with padding in the middle', `scrypt$16384$8$1$${salt}$${key}=AAA`],
    ['a key with a blank', `scrypt$16384$8$1$${salt}$${key} AAA`],
    ['more parts', `scrypt$16384$8$1$${salt}$${key}$`],
    ['no salt', `$7$101$$${key}`],
    ['no rounds', `$7$0$${salt}$${key}`],
    ['a key of SHA-512 that is too short', `$6$${salt}$${key}`],
    ['another version of Argon2', `$argon2id$v=16$m=64,t=1,p=1$${salt}$${key}`],
    ['less memory than its lanes need', `$argon2id$v=19$m=8,t=1,p=2$${salt}$${key}`],
    ['64 GiB for each check', `$argon2id$v=19$m=67108864,t=1,p=1$${salt}$${key}`],
    ['bcrypt', '$2y$10$abcdefghijklmnopqrstuuE6qKwMxRlmXGZ0Zc7rP0aYv1o0mUO7C'],
  ])('with %s is rejected', (_name, text) => {
    expect(parsePasswordHash(text)).toBeUndefined();
  });

  it('of arbitrary text is either rejected or parsed correctly', () => {
    const part = fc.oneof(
      fc.constantFrom('scrypt', '', '6', '7', 'argon2id', 'v=19', 'm=64,t=1,p=1', '16384', '8', '1', salt, key),
      fc.string(),
      fc.uint8Array({ minLength: 8, maxLength: 70 }).map((bytes) => Buffer.from(bytes).toString('base64')),
    );
    fc.assert(
      fc.property(fc.array(part, { maxLength: 8 }), (parts) => {
        const hash = parsePasswordHash(parts.join('$'));
        if (hash !== undefined) expect(parsePasswordHash(formatPasswordHash(hash))).toEqual(hash);
      }),
      { seed: 1, numRuns: 3000 },
    );
  });
});

function fail(): never {
  throw new Error('it cannot be read');
}
