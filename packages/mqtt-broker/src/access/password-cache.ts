// Caches verified passwords, so that a fleet that reconnects after a network failure is not slowed down by scrypt.
//
//   mark = HMAC-SHA-256(key, stored hash ‖ "\n" ‖ password)     key: 32 random bytes per process
//
// The trade-off is that an attacker who can read the process memory can brute-force the marks at HMAC speed, instead of
// 50 ms per guess. However, that memory also holds the plaintext passwords of connecting clients. The key and the marks
// are never written to disk or sent anywhere.
//
//   - A mark is bound to one stored hash, so changing the password or removing the user invalidates it.
//   - The comparison takes constant time, even if the user has no mark.

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import { formatPasswordHash, type PasswordHash } from './password-hash.js';

/** Equals the default connection limit. Uses about 20 MB. */
const DIGESTS_MAX = 100_000;
const DIGEST_BYTES = 32;
const NO_DIGEST = '\0'.repeat(DIGEST_BYTES);

export class PasswordCache {
  readonly #key = randomBytes(32);
  readonly #digestsMax: number;
  /** Marks by user name, oldest first. A latin1 string uses half the memory of a Buffer. */
  readonly #digests = new Map<string, string>();

  constructor(digestsMax = DIGESTS_MAX) {
    this.#digestsMax = digestsMax;
  }

  has(username: string, password: Buffer, hash: PasswordHash): boolean {
    const digest = Buffer.from(this.#digests.get(username) ?? NO_DIGEST, 'latin1');
    return timingSafeEqual(digest, this.#digestOf(password, hash));
  }

  add(username: string, password: Buffer, hash: PasswordHash): void {
    this.#digests.delete(username);
    this.#digests.set(username, this.#digestOf(password, hash).toString('latin1'));
    const [oldest = username] = this.#digests.keys();
    if (this.#digests.size > this.#digestsMax) this.#digests.delete(oldest);
    assert(this.#digests.size <= this.#digestsMax, 'the password cache must stay bounded');
  }

  /** Returns a digest that changes with the user, the password or the stored credentials. */
  attemptOf(username: string, password: Buffer, hash: PasswordHash, scramKey: Buffer): string {
    const digest = createHmac('sha256', this.#key).update(this.#digestOf(password, hash));
    return digest.update(scramKey).update(username).digest('base64');
  }

  forget(username: string): void {
    this.#digests.delete(username);
  }

  #digestOf(password: Buffer, hash: PasswordHash): Buffer {
    // Including the hash invalidates the mark when the password changes.
    return createHmac('sha256', this.#key).update(formatPasswordHash(hash)).update('\n').update(password).digest();
  }
}
