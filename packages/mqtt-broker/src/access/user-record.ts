// The format of a user in the metadata:
//
//   {"hash": "scrypt$…", "scram": "SCRAM-SHA-256$…", "role": "operate", "passwordId": "…", "keepConnections": true}
//
// `claims` is an object of texts (user-claims.ts). `hash` is "none" for a user that only gives claims to the name of a
// certificate.
//
// `role` is the dashboard role. A user without a role can connect only over MQTT. `scram` is "none" if only the slower
// hash may be stored. It is absent if the password predates SCRAM support, and the next password login then adds it
// (stored-user-authenticator.ts).
//
// `passwordId` changes with the password, but not when the same password is hashed again. In a record without one, it
// is derived from the hash. Brokers close the user's connections when it changes, unless `keepConnections` is set.
//
// `"generated": true` marks a generated password, which has a fast hash. Version 0.4 replaces that hash with scrypt at
// a login, and keeps the mark. It drops the mark when the password changes.

import { createHash, randomBytes } from 'node:crypto';
import {
  formatPasswordHash,
  hashGeneratedPassword,
  hashPassword,
  isOutdated,
  type PasswordHash,
  parsePasswordHash,
} from './password-hash.js';
import { newPasswords } from './password-hash-queue.js';
import { saslPrep } from './sasl-prep.js';
import { formatScramVerifier, parseScramVerifier, type ScramVerifier, scramVerifierOf } from './scram-verifier.js';
import { type Claims, claimsFrom } from './user-claims.js';

/**
 * Dashboard roles. Each includes the previous ones: `view` shows names and statistics, `read` shows payloads, `operate`
 * controls the broker, and `admin` manages access. A node treats an unknown stored role as no role.
 */
export const USER_ROLES = ['view', 'read', 'operate', 'admin'] as const;
export type UserRole = (typeof USER_ROLES)[number];

/** Such a role promises limited access, so its user must not get what a server without rules allows to all. */
export const isReadOnly = (role: UserRole | undefined): boolean => role === 'view' || role === 'read';

export interface UserRecord {
  /** Undefined if the hash is unparsable, in which case no password matches. */
  readonly hash: PasswordHash | undefined;
  readonly hasPassword: boolean;
  readonly claims: Claims | undefined;
  readonly scram: ScramVerifier | 'none' | 'not yet';
  readonly passwordId: string;
  readonly generated: boolean;
  readonly role: UserRole | undefined;
}

type Fields = { readonly [Name in keyof UserRecord | 'keepConnections']?: unknown };

export interface NewUser {
  /** A hash is stored as it is, without a SCRAM verifier. */
  readonly password: string | PasswordHash;
  readonly claims?: Claims | undefined;
  /** Set only for a result of generatePassword(). */
  readonly generated?: true | undefined;
  readonly scram: 'kept' | 'none';
  /** Default: a new id. */
  readonly passwordId?: string | undefined;
  readonly keepConnections?: true | undefined;
  readonly role: UserRole | undefined;
}

/** Errors: INVALID_OPTION. */
export async function encodeUser(user: NewUser): Promise<Buffer> {
  const { password, scram, role, passwordId = randomBytes(9).toString('base64url'), keepConnections, generated } = user;
  const isText = typeof password === 'string' || Buffer.isBuffer(password);
  const hash = isText ? await hashFor(password as string, user) : formatPasswordHash(password);
  const verifier = isText && scram === 'kept' ? await verifierFor(password as string) : 'none';
  const claims = claimsFrom(user.claims);
  return Buffer.from(JSON.stringify({ hash, scram: verifier, role, passwordId, keepConnections, generated, claims }));
}

const NO_PASSWORD = 'none';
export const WITHOUT_PASSWORD = Buffer.from(JSON.stringify({ hash: NO_PASSWORD, scram: 'none' }));

async function hashFor(password: string, { generated }: Fields): Promise<string> {
  return generated === true ? hashGeneratedPassword(password) : await hashPassword(password);
}

export function needsNewHash({ hash, generated }: UserRecord): boolean {
  return generated ? hash?.kind !== 'sha512' : hash === undefined || isOutdated(hash);
}

/** Returns the record with a SCRAM verifier added. The password must already be verified. */
export async function withScram(record: Buffer, password: string): Promise<Buffer> {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), scram: await verifierFor(password) }));
}

/** Returns the record with the verified password rehashed at the current cost. */
export async function withNewHash(record: Buffer, password: string): Promise<Buffer> {
  const fields = fieldsOf(record);
  const hash = await hashFor(password, fields);
  return Buffer.from(JSON.stringify({ ...fields, hash, passwordId: passwordIdOf(fields) }));
}

/** Returns the record with the role and the claims replaced. */
export function withGrants(record: Buffer, { role, claims }: Pick<UserRecord, 'role' | 'claims'>): Buffer {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), role, claims: claimsFrom(claims) }));
}

/** Parses only a record that may have claims, because this runs for every user at startup. */
export const claimsOf = (record: Buffer | undefined): Claims | undefined =>
  record?.includes('"claims"') ? claimsFrom(fieldsOf(record).claims) : undefined;

/** Parses only a record that may have a role, because this runs for every connection after a revocation. */
export const roleIn = (record: Buffer | undefined): UserRole | undefined =>
  record?.includes('"role"') ? decodeUser(record).role : undefined;

/**
 * A marker that is written just before a user is deleted, so that brokers leave the user's connections open. Brokers
 * see the marker before the deletion. It has no hash, so no password matches it.
 */
export const KEEP_CONNECTIONS = Buffer.from('{"scram":"none","keepConnections":true}');

/** Returns whether replacing a user's record must close the user's connections. */
export function closesConnections(before: Buffer, after: Buffer): boolean {
  if (before.equals(after)) return false;
  const fields = fieldsOf(after);
  // An earlier release writes no id, and its new hash may be of the same password.
  if (passwordIdOf(fields).startsWith(DERIVED_ID_PREFIX)) return false;
  return fields.keepConnections !== true && passwordIdOf(fields) !== passwordIdOf(fieldsOf(before));
}

const DERIVED_ID_PREFIX = 'hash:';

function passwordIdOf({ passwordId, hash }: Fields): string {
  if (typeof passwordId === 'string') return passwordId;
  return (
    DERIVED_ID_PREFIX +
    createHash('sha256')
      .update(JSON.stringify([hash]))
      .digest('base64url')
      .slice(0, 12)
  );
}

export function decodeUser(record: Buffer): UserRecord {
  const fields = fieldsOf(record);
  const { hash, scram, role } = fields;
  const verifier = typeof scram === 'string' ? (parseScramVerifier(scram) ?? 'none') : 'not yet';
  return {
    hash: typeof hash === 'string' ? parsePasswordHash(hash) : undefined,
    hasPassword: hash !== NO_PASSWORD,
    claims: claimsFrom(fields.claims),
    scram: verifier,
    passwordId: passwordIdOf(fields),
    generated: fields.generated === true,
    role: USER_ROLES.find((known) => known === role),
  };
}

/**
 * Returns the formatted verifier. Returns `none` if SASLprep prohibits the password, because no SCRAM client could then
 * log in with it.
 */
async function verifierFor(password: string): Promise<string> {
  if (saslPrep(password) === undefined) return 'none';
  return formatScramVerifier(await newPasswords.run(() => scramVerifierOf(password, { salt: randomBytes(16) })));
}

function fieldsOf(record: Buffer): Fields {
  try {
    const fields: unknown = JSON.parse(record.toString('utf8'));
    return typeof fields === 'object' && fields !== null ? fields : {};
  } catch {
    return {};
  }
}
