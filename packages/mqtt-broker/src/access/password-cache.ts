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
const MARKS_MAX = 100_000;
const MARK_BYTES = 32;
const NO_MARK = '\0'.repeat(MARK_BYTES);

export class ProvenPasswords {
  readonly #key = randomBytes(32);
  readonly #marksMax: number;
  /** Marks by user name, oldest first. A latin1 string uses half the memory of a Buffer. */
  readonly #marks = new Map<string, string>();

  constructor(marksMax = MARKS_MAX) {
    this.#marksMax = marksMax;
  }

  has(username: string, password: Buffer, hash: PasswordHash): boolean {
    const mark = Buffer.from(this.#marks.get(username) ?? NO_MARK, 'latin1');
    return timingSafeEqual(mark, this.#markOf(password, hash));
  }

  add(username: string, password: Buffer, hash: PasswordHash): void {
    this.#marks.delete(username);
    this.#marks.set(username, this.#markOf(password, hash).toString('latin1'));
    const [oldest = username] = this.#marks.keys();
    if (this.#marks.size > this.#marksMax) this.#marks.delete(oldest);
    assert(this.#marks.size <= this.#marksMax, 'so many proofs are kept');
  }

  forget(username: string): void {
    this.#marks.delete(username);
  }

  #markOf(password: Buffer, hash: PasswordHash): Buffer {
    // Including the hash invalidates the mark when the password changes.
    return createHmac('sha256', this.#key).update(formatPasswordHash(hash)).update('\n').update(password).digest();
  }
}
