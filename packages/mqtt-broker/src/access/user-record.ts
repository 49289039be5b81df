// The format of a user in the metadata:
//
//   {"hash": "scrypt$…", "scram": "SCRAM-SHA-256$…", "role": "operate"}
//
// `role` is the dashboard role. A user without a role can connect only over MQTT. `scram` is "none" if only the slower
// hash may be stored. It is absent if the password predates SCRAM support, and the next password login then adds it
// (stored-user-authenticator.ts).

import { randomBytes } from 'node:crypto';
import { hashPassword, type PasswordHash, parsePasswordHash } from './password-hash.js';
import { newPasswords } from './password-hash-queue.js';
import { saslPrep } from './sasl-prep.js';
import { formatScramVerifier, parseScramVerifier, type ScramVerifier, scramVerifierOf } from './scram-verifier.js';

/**
 * Dashboard roles. Each includes the previous ones: `view` shows names and statistics, `read` shows payloads, `operate`
 * controls the broker, and `admin` manages access. A node treats an unknown stored role as no role.
 */
export const USER_ROLES = ['view', 'read', 'operate', 'admin'] as const;
export type UserRole = (typeof USER_ROLES)[number];

export interface UserRecord {
  /** Undefined if the hash is unparsable, in which case no password matches. */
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

/** Returns the record with a SCRAM verifier added. The password must already be verified. */
export async function withScram(record: Buffer, password: string): Promise<Buffer> {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), scram: await verifierFor(password) }));
}

/** Returns the record with the verified password rehashed at the current cost. */
export async function withNewHash(record: Buffer, password: string): Promise<Buffer> {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), hash: await hashPassword(password, randomBytes(16)) }));
}

/** Returns the record with the role replaced. */
export function withRole(record: Buffer, role: UserRole | undefined): Buffer {
  return Buffer.from(JSON.stringify({ ...fieldsOf(record), role }));
}

/**
 * A marker that is written just before a user is deleted, so that brokers leave the user's connections open. Brokers
 * see the marker before the deletion. It has no hash, so no password matches it.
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

/**
 * Returns the formatted verifier. Returns `none` if SASLprep prohibits the password, because no SCRAM client could then
 * log in with it.
 */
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
