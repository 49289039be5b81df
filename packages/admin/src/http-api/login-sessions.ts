// Dashboard logins. Their state is stored in the metadata, so that every node accepts them:
//
//   dashboard/key             the 32-byte key that signs cookies
//   dashboard/codes/<hash>    a one-time login code, until it is used or its one-hour lease expires

import { createHash, createHmac, randomBytes, randomInt, timingSafeEqual } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { limitedSignal } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';
import { Role } from '../api-schemas/common-fields.js';
import { ApiTokenStore, isExpired } from '../operations/api-token-store.js';
import { OperationError, unavailable } from '../operations/operation-error.js';

const KEY = 'dashboard/key';
const CODES = 'dashboard/codes/';
const CODE_MS = 3_600_000;
const COOKIE_MS = 12 * 3_600_000;
/** How long the check of a token waits for a quorum. */
const QUORUM_MS_MAX = 2_000;
/** Letters and digits that do not look alike. */
const LETTERS = '23456789ABCDEFGHJKLMNPQRSTUVWXYZ';

export interface Identity {
  readonly name: string;
  readonly role: Role;
  /** The system user who printed the login link. The audit log names that user. */
  readonly issuer?: string | undefined;
  /** Set if a token could not be checked with a quorum. Its role is then reduced to `view`. */
  readonly isUnconfirmed?: true;
  /** Set for a token. Resolves when it is revoked or the signal aborts. Errors: MetaError. */
  readonly untilRevoked?: (signal: AbortSignal) => Promise<void>;
}

/**
 * The content of a cookie. After a login by code, it includes the role. After a password login, the role is read from
 * the metadata on each request.
 */
export type Signed = Identity | Pick<Identity, 'name'>;

const signedIdentity = z.object({
  name: z.string(),
  role: Role.optional(),
  issuer: z.string().optional(),
  untilMs: z.number(),
});

const keyOfCode = (code: string): string => {
  const typed = code.toUpperCase().replace(/[^A-Z0-9]/g, '');
  return CODES + createHash('sha256').update(typed).digest('hex');
};

/** Creates a one-time login code that is valid on any node for an hour. Errors: MetaError. */
export async function newCode(meta: MetaClient, issuer?: string): Promise<string> {
  const letters = Array.from({ length: 8 }, () => LETTERS[randomInt(LETTERS.length)]).join('');
  const code = `${letters.slice(0, 4)}-${letters.slice(4)}`;
  const { id: lease } = await meta.grantLease(CODE_MS);
  await meta.put(keyOfCode(code), Buffer.from(JSON.stringify({ issuer })), { lease });
  return code;
}

/** The code is in the URL fragment, which browsers do not send, so no proxy logs it. */
export const loginUrl = (address: string, code: string): string => `http://${address}/#in=${code}`;

/** Verifies login codes, passwords, cookies and API tokens. */
export class LoginSessions {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #users: AccessStore;
  #key: Promise<Buffer> | undefined;

  constructor(meta: MetaClient, clock: Clock) {
    this.#meta = meta;
    this.#clock = clock;
    this.#users = new AccessStore(meta);
  }

  /** Consumes a login code. Returns undefined if it is wrong, expired or already used. Errors: MetaError. */
  async redeemCode(code: string): Promise<Identity | undefined> {
    const key = keyOfCode(code);
    const { succeeded, results } = await this.#meta.transact({
      when: [{ key, target: 'version', operator: '>', value: 0 }],
      then: [{ get: { key } }, { delete: { key } }],
    });
    const [stored] = results.flatMap((result) => ('get' in result ? result.get.kvs : []));
    if (!succeeded || stored === undefined) return undefined;
    const { issuer } = signedIdentity.pick({ issuer: true }).parse(JSON.parse(stored.value.toString()));
    return { name: 'admin', role: 'admin', issuer };
  }

  /** Returns the user, or undefined if the name or password is wrong. Errors: ROLE_REQUIRED; MetaError. */
  async userWith({
    name,
    password,
  }: {
    readonly name: string;
    readonly password: string;
  }): Promise<Identity | undefined> {
    if (!(await this.#users.verifyPassword(name, password))) return undefined;
    const role = await this.#users.roleOf(name);
    if (role !== undefined) return { name, role };
    throw new OperationError('ROLE_REQUIRED', `The password is correct, but ${name} has no dashboard role.`, {
      hint: 'Assign a role on any node: robust-server users add NAME --role view',
    });
  }

  /**
   * Returns undefined if the token is unknown, revoked or expired. Without a quorum, this node may have missed a
   * revocation, but monitoring must keep working. So its own replica then grants the role `view`. Errors: MetaError.
   */
  async identityOfToken(secret: string): Promise<Identity | undefined> {
    const tokens = new ApiTokenStore(this.#meta);
    const find = async (consistency: 'linearizable' | 'serializable') => {
      const { signal, end } = limitedSignal({ afterMs: QUORUM_MS_MAX, clock: this.#clock });
      const token = await tokens.find(secret, { signal, consistency }).finally(end);
      return token && !isExpired(token, this.#clock.wallTime()) ? token : undefined;
    };
    const untilRevoked = (signal: AbortSignal) => tokens.untilRevoked(secret, signal);
    try {
      const token = await find('linearizable');
      return token && { name: `token:${token.name}`, role: token.role, untilRevoked };
    } catch {
      const token = await find('serializable').catch(() => {
        throw unavailable('The token cannot be checked, because the metadata is unavailable.');
      });
      return token && { name: `token:${token.name}`, role: 'view', isUnconfirmed: true };
    }
  }

  /** Returns a signed cookie value and its lifetime. Errors: MetaError. */
  async sign(identity: Signed): Promise<{ readonly value: string; readonly seconds: number }> {
    const signed = { ...identity, untilMs: this.#clock.wallTime() + COOKIE_MS };
    const text = Buffer.from(JSON.stringify(signed)).toString('base64url');
    return { value: `${text}.${await this.#signatureOf(text)}`, seconds: COOKIE_MS / 1000 };
  }

  /**
   * Returns the user of a cookie, or undefined if the signature is invalid, the cookie has expired or the user has no
   * role. Errors: MetaError.
   */
  async identityIn(value: string): Promise<Identity | undefined> {
    const [text = '', signature = ''] = value.split('.');
    const [given, right] = [Buffer.from(signature), Buffer.from(await this.#signatureOf(text))];
    if (given.length !== right.length || !timingSafeEqual(given, right)) return undefined;
    const { name, role, issuer, untilMs } = signedIdentity.parse(JSON.parse(Buffer.from(text, 'base64url').toString()));
    if (untilMs <= this.#clock.wallTime()) return undefined;
    const current = role ?? (await this.#users.roleOf(name));
    return current && { name, role: current, issuer };
  }

  async #signatureOf(text: string): Promise<string> {
    this.#key ??= this.#readKey().catch((error: unknown) => {
      this.#key = undefined; // the next call retries
      throw error;
    });
    return createHmac('sha256', await this.#key)
      .update(text)
      .digest('base64url');
  }

  /** Reads the cookie signing key, creating it on first use. */
  async #readKey(): Promise<Buffer> {
    const existing = await this.#meta.get(KEY); // full metadata rejects any transaction with a put
    if (existing !== undefined) return existing.value;
    const { results } = await this.#meta.transact({
      when: [{ key: KEY, target: 'version', operator: '==', value: 0 }],
      then: [{ put: { key: KEY, value: randomBytes(32) } }, { get: { key: KEY } }],
      otherwise: [{ get: { key: KEY } }],
    });
    const found = results.flatMap((result) => ('get' in result ? result.get.kvs : []))[0];
    if (found === undefined)
      throw new OperationError('UNAVAILABLE', 'The login signing key is missing from the metadata.');
    return found.value;
  }
}
