import { assert } from '@robustmq/stdx/assert';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Authentication, Authenticator, Credentials } from './authenticator.js';
import { HASHES_AT_ONCE, HashQueue } from './hash-queue.js';
import { fitsQuickHash, NOBODY, type PasswordHash, parsePasswordHash, verifyPassword } from './password-hash.js';
import { ProvenPasswords } from './proven-passwords.js';
import { fitsScramVerifier, NOBODYS_VERIFIER, type ScramVerifier } from './scram-verifier.js';

/** Logins of one broker that are queued for hashing. */
const WAITING_MAX = 128;
/** How long the check of a wrong password takes. */
const CHECK_MS = 200;
assert(
  (WAITING_MAX / HASHES_AT_ONCE) * CHECK_MS < CONNECTION_OPTIONS.admissionTimeoutMs.standard,
  'the last login that waits is served in time',
);

/** A place with users and their hashes: the configuration, a file, the metadata. */
export interface UserSource {
  readonly size: number;
  /** See Authenticator. */
  readonly hasHadUsers?: boolean;
  hashOf(username: string): PasswordHash | undefined;
  /** The verifier for SCRAM of this password, where there is one. */
  scramOf?(username: string): ScramVerifier | undefined;
  /** The password was right. Must not reject; the login waits for it. */
  onVerified?(username: string, password: Buffer): Promise<void>;
  /** Whether onVerified() has use for it: then the password is derived although it is proven. */
  needsPassword?(username: string): boolean;
}

/**
 * Users with a password. The first source that has a name decides what its password is.
 *
 *   - A refusal costs the same for a name that does not exist, so that names cannot be found out by timing.
 *   - Checks run in the hash queue; beyond WAITING_MAX queued ones, a login is refused as "server busy".
 *   - A password that was right before needs no derivation (proven-passwords.ts), and neither does one that fits a
 *     quick hash, as Mosquitto writes them: a fleet is let in at once. A wrong one costs a derivation, as for a name
 *     that does not exist; where there is no room for it, it closes this quick way: nobody guesses faster than
 *     the queue allows.
 *   - Where the verifier of SCRAM is kept as well, it is tried first: who has both tries passwords on the cheaper one
 *     anyway, and a fleet that comes back after a restart is let in ten times as fast. A wrong password costs both.
 */
export class PasswordUsers implements Authenticator {
  readonly #sources: readonly UserSource[];
  readonly #proven = new ProvenPasswords();
  /** Users with a quick hash whose password somebody has guessed at without the cost of a derivation. */
  readonly #guessed = new Set<string>();
  readonly #queue = new HashQueue(WAITING_MAX);

  constructor(sources: readonly UserSource[]) {
    this.#sources = sources;
  }

  get knowsNobody(): boolean {
    return this.#sources.every(({ size }) => size === 0);
  }

  get hasHadUsers(): boolean {
    return this.#sources.some(({ hasHadUsers }) => hasHadUsers === true);
  }

  authenticate({ username, password }: Credentials): Authentication | Promise<Authentication> {
    return username === undefined || this.knowsNobody ? { kind: 'unknown' } : this.#check(username, password);
  }

  async #check(username: string, password: Buffer | undefined): Promise<Authentication> {
    const source = this.#sources.find((one) => one.hashOf(username) !== undefined);
    const known = source?.hashOf(username);
    const given = password ?? Buffer.alloc(0);
    const mayPass = known !== undefined && source?.needsPassword?.(username) !== true;
    if (mayPass && !this.#guessed.has(username) && fitsQuickHash(given, known)) {
      await source?.onVerified?.(username, given);
      return { kind: 'accepted', username };
    }
    const isProven = this.#proven.has(username, given, known ?? NOBODY);
    if (isProven && mayPass) return { kind: 'accepted', username };
    if (this.#queue.isFull) {
      this.#proven.forget(username);
      if (known !== undefined) this.#guessed.add(username);
      return { kind: 'refused', reasonCode: ReasonCode.serverBusy, why: 'too many logins at once' };
    }
    const scram = source?.scramOf?.(username);
    const isRight = await this.#queue.run(() => fitsEither(given, known, scram));
    if (known === undefined) return { kind: 'unknown' };
    if (!isRight)
      return { kind: 'refused', reasonCode: ReasonCode.badUserNameOrPassword, why: 'wrong user name or password' };
    this.#proven.add(username, given, known);
    this.#guessed.delete(username);
    await source?.onVerified?.(username, given);
    return { kind: 'accepted', username };
  }
}

/** A wrong password costs the same, whatever is stored for the user. */
async function fitsEither(
  given: Buffer,
  known: PasswordHash | undefined,
  scram: ScramVerifier | undefined,
): Promise<boolean> {
  if (scram !== undefined && (await fitsScramVerifier(given, scram))) return true; // the cheaper one first
  if ((await verifyPassword(given, known ?? NOBODY)) === 'equal') return true;
  if (scram === undefined) await fitsScramVerifier(given, NOBODYS_VERIFIER);
  if (known?.kind === 'sha512' || known?.kind === 'pbkdf2') await verifyPassword(given, NOBODY);
  return false;
}

/** Users that are written in the configuration. Errors: INVALID_OPTION for a hash of another form. */
export function configuredUsers(users: Readonly<Record<string, string>>): UserSource {
  const hashes = new Map<string, PasswordHash>();
  for (const [username, text] of Object.entries(users)) {
    const hash = parsePasswordHash(text);
    if (hash === undefined) {
      throw new MqttError('INVALID_OPTION', `the password hash of user "${username}" is not scrypt$N$r$p$salt$key`);
    }
    hashes.set(username, hash);
  }
  return { size: hashes.size, hashOf: (username) => hashes.get(username) };
}
