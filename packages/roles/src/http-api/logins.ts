// Logins of the dashboard. Their data lies in the metadata, so that any node of the cluster takes a login:
//
//   dashboard/key             32 bytes that sign the cookies
//   dashboard/codes/<hash>    the code of a link, until it was used once or its lease of an hour has run out

import { createHash, createHmac, randomBytes, randomInt, timingSafeEqual } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';
import { Role } from '../api-schemas/index.js';
import { ApiFailure } from './api-error.js';

const KEY = 'dashboard/key';
const CODES = 'dashboard/codes/';
const CODE_MS = 3_600_000;
const COOKIE_MS = 12 * 3_600_000;
/** Letters and digits that do not look alike. */
const LETTERS = '23456789ABCDEFGHJKLMNPQRSTUVWXYZ';

export interface Identity {
  readonly name: string;
  readonly role: Role;
}

/**
 * A user who came by a link has the role in the cookie. The role of a user with a password is read from the metadata at
 * each request.
 */
export type Signed = Identity | Pick<Identity, 'name'>;

const signedIdentity = z.object({ name: z.string(), role: Role.optional(), untilMs: z.number() });

const keyOfCode = (code: string): string => {
  const typed = code.toUpperCase().replace(/[^A-Z0-9]/g, '');
  return CODES + createHash('sha256').update(typed).digest('hex');
};

/** A code that logs in once, at any node, within an hour. Errors: MetaError. */
export async function newCode(meta: MetaClient): Promise<string> {
  const letters = Array.from({ length: 8 }, () => LETTERS[randomInt(LETTERS.length)]).join('');
  const code = `${letters.slice(0, 4)}-${letters.slice(4)}`;
  const { id: lease } = await meta.grantLease(CODE_MS);
  await meta.put(keyOfCode(code), Buffer.from('{}'), { lease });
  return code;
}

/** No proxy logs what stands behind `#`, because browsers do not send it. */
export const linkTo = (address: string, code: string): string => `http://${address}/#in=${code}`;

/** Checks logins at one node. */
export class Logins {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #users: AccessStore;
  #key: Promise<Buffer> | undefined;

  constructor(meta: MetaClient, clock: Clock) {
    this.#meta = meta;
    this.#clock = clock;
    this.#users = new AccessStore(meta);
  }

  /**
   * Uses up a code, which is good for one login. Undefined where the code is wrong, too old, or was used. Errors:
   * MetaError.
   */
  async takeCode(code: string): Promise<Identity | undefined> {
    const key = keyOfCode(code);
    const { succeeded } = await this.#meta.transact({
      when: [{ key, target: 'version', is: 'greater', than: 0 }],
      then: [{ delete: { key } }],
    });
    return succeeded ? { name: 'admin', role: 'admin' } : undefined;
  }

  /** The user with this name and password. Undefined where one of them is wrong. Errors: NO_ROLE; MetaError. */
  async userWith({
    name,
    password,
  }: {
    readonly name: string;
    readonly password: string;
  }): Promise<Identity | undefined> {
    if (!(await this.#users.isPassword(name, password))) return undefined;
    const role = await this.#users.roleOf(name);
    if (role !== undefined) return { name, role };
    throw new ApiFailure('NO_ROLE', `The password is right, and ${name} has no role in the dashboard.`, {
      todo: 'Give the user a role, on the machine of any node: robust-server users add NAME --role view',
    });
  }

  /** The value of a cookie, and how long it holds. Errors: MetaError. */
  async sign(identity: Signed): Promise<{ readonly value: string; readonly seconds: number }> {
    const signed = { ...identity, untilMs: this.#clock.wallTime() + COOKIE_MS };
    const text = Buffer.from(JSON.stringify(signed)).toString('base64url');
    return { value: `${text}.${await this.#signatureOf(text)}`, seconds: COOKIE_MS / 1000 };
  }

  /**
   * The user in a cookie. Undefined for a cookie that this cluster has not signed, or whose time is over, and for a
   * user without a role. Errors: MetaError.
   */
  async identityIn(value: string): Promise<Identity | undefined> {
    const [text = '', signature = ''] = value.split('.');
    const [given, right] = [Buffer.from(signature), Buffer.from(await this.#signatureOf(text))];
    if (given.length !== right.length || !timingSafeEqual(given, right)) return undefined;
    const { name, role, untilMs } = signedIdentity.parse(JSON.parse(Buffer.from(text, 'base64url').toString()));
    if (untilMs <= this.#clock.wallTime()) return undefined;
    const current = role ?? (await this.#users.roleOf(name));
    return current && { name, role: current };
  }

  async #signatureOf(text: string): Promise<string> {
    this.#key ??= this.#readKey().catch((error: unknown) => {
      this.#key = undefined; // the next one asks again
      throw error;
    });
    return createHmac('sha256', await this.#key)
      .update(text)
      .digest('base64url');
  }

  /** Reads the key that signs cookies. The first node that needs the key makes it. */
  async #readKey(): Promise<Buffer> {
    const existing = await this.#meta.get(KEY); // full metadata refuses any transaction that contains a put
    if (existing !== undefined) return existing.value;
    const { results } = await this.#meta.transact({
      when: [{ key: KEY, target: 'version', is: 'equal', than: 0 }],
      then: [{ put: { key: KEY, value: randomBytes(32) } }, { get: { key: KEY } }],
      otherwise: [{ get: { key: KEY } }],
    });
    const found = results.flatMap((result) => ('get' in result ? result.get.kvs : []))[0];
    if (found === undefined) throw new ApiFailure('NOT_READY', 'The metadata has no key for logins.');
    return found.value;
  }
}
