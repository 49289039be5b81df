// A user as the metadata keeps it:
//
//   {"hash": "scrypt$…", "scram": "SCRAM-SHA-256$…", "role": "operate"}
//
// `role` says what the user may do in the dashboard; users without one may only log in over MQTT.
// `scram` is "none" for a user who is to have the slower hash only. It is absent where the password was set before
// there was SCRAM: the next login with the password brings it (kept-users.ts).

import { randomBytes } from 'node:crypto';
import { newPasswords } from './hash-queue.js';
import { hashPassword, type PasswordHash, parsePasswordHash } from './password-hash.js';
import { saslPrep } from './sasl-prep.js';
import { formatScramVerifier, parseScramVerifier, type ScramVerifier, scramVerifierOf } from './scram-verifier.js';
import { USER_ROLES, type UserRole } from './user-role.js';

export interface UserRecord {
  /** Undefined for a hash that cannot be read: no password lets the user in. */
  readonly hash: PasswordHash | undefined;
  readonly scram: ScramVerifier | 'none' | 'not yet';
  readonly role: UserRole | undefined;
}

export interface NewUser {
  readonly password: string;
  readonly scram: 'kept' | 'none';
  readonly role: UserRole | undefined;
}

/** Errors: INVALID_OPTION. */
export async function encodeUser({ password, scram, role }: NewUser): Promise<Buffer> {
  const hash = await hashPassword(password, randomBytes(16));
  const verifier = scram === 'kept' ? await verifierFor(password) : 'none';
  return Buffer.from(JSON.stringify({ hash, scram: verifier, role }));
}

/** The record of a user whose password was just seen to be right, with what SCRAM needs. */
export async function withScram(record: Buffer, password: string): Promise<Buffer> {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), scram: await verifierFor(password) }));
}

/** The record of such a user with a hash of today's cost. */
export async function withNewHash(record: Buffer, password: string): Promise<Buffer> {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), hash: await hashPassword(password, randomBytes(16)) }));
}

/** The record of a user who has another role from now on. */
export function withRole(record: Buffer, role: UserRole | undefined): Buffer {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), role }));
}

/**
 * Written just before a user is deleted whose connections stay open: brokers see it and the deletion in that order.
 * It has no hash, so no password matches it.
 */
export const KEEP_CONNECTIONS = Buffer.from('{"scram":"none","keepConnections":true}');

export function decodeUser(record: Buffer): UserRecord {
  const { hash, scram, role } = fieldsOf(record);
  const verifier = typeof scram === 'string' ? (parseScramVerifier(scram) ?? 'none') : 'not yet';
  return {
    hash: typeof hash === 'string' ? parsePasswordHash(hash) : undefined,
    scram: verifier,
    role: USER_ROLES.find((known) => known === role),
  };
}

/** `none` for a password that no client could send, because SASLprep prohibits it. */
async function verifierFor(password: string): Promise<string> {
  if (saslPrep(password) === undefined) return 'none';
  return formatScramVerifier(await newPasswords.run(() => scramVerifierOf(password, { salt: randomBytes(16) })));
}

function fieldsOf(record: Buffer): { readonly hash?: unknown; readonly scram?: unknown; readonly role?: unknown } {
  try {
    const fields: unknown = JSON.parse(record.toString('utf8'));
    return typeof fields === 'object' && fields !== null ? fields : {};
  } catch {
    return {};
  }
}
