// Options that decide which clients are let in and what they may do; resolved by openAccess().

import type { AccessAdvice, AnonymousPolicy } from './authenticator.js';
import type { CertificateName } from './certificate-users.js';
import type { HttpAuthOptions } from './http-authenticator.js';
import type { HttpAuthorizerOptions } from './http-authorizer.js';
import type { JwtOptions } from './jwt-authenticator.js';

/** Ways to prove who one is, in the order in which they are asked unless another is configured. */
export const AUTH_METHODS = ['certificate', 'jwt', 'password', 'http'] as const;
export type AuthMethod = (typeof AUTH_METHODS)[number];

export const ADVICE_FOR_PROGRAMS: AccessAdvice = {
  addUser: 'new AccessStore(meta).setUser(name, password)',
  allowAnonymous: "the option auth: { anonymous: 'everywhere' }",
};

export interface AuthOptions {
  /** Where clients may connect from that prove nothing. Default `loopback`: safe on a machine with an address. */
  readonly anonymous?: AnonymousPolicy;
  /** Advice in the log when a client without proof is refused. Default: the calls of an embedding program. */
  readonly advice?: AccessAdvice;
  /** User name to `scrypt$N$r$p$salt$key`, as hashPassword() makes it. Default: no users. */
  readonly users?: Readonly<Record<string, string>>;
  /** A file of `name:hash` lines, read every 30 seconds. Default: none. Users in the metadata come after it. */
  readonly passwordFile?: string | undefined;
  /** Which name of a verified client certificate is a user name. Default: none, it opens the listener and no more. */
  readonly certificate?: CertificateName | undefined;
  /** `identity`: the identity of a pre-shared key is a user name. Part of `certificate` in `order`. */
  readonly psk?: 'identity' | undefined;
  /** Default: tokens are passwords like any other. */
  readonly jwt?: JwtOptions | undefined;
  /** A service that is asked. Default: none. */
  readonly http?: HttpAuthOptions | undefined;
  /**
   * The methods in the order in which they are asked; the first that knows the client decides. Default certificate,
   * jwt, password, http: what costs nothing to check comes first.
   */
  readonly order?: readonly AuthMethod[];
  readonly acl?: AclOptions;
}

export interface AclOptions {
  /** `allow publish devices/${clientid}/#`; the first that concerns a request decides. Those in the metadata follow. */
  readonly rules?: readonly string[];
  /**
   * The verdict where no rule decides. Default `deny-with-rules`: everything is allowed until there is a first rule.
   */
  readonly default?: 'allow' | 'deny' | 'deny-with-rules';
  /**
   * The answer to a subscription to more than the rules let the client read. Default `part`: it gets the messages that
   * it may read; `whole`: the subscription is refused. A shared subscription is always refused then.
   */
  readonly subscriptions?: 'part' | 'whole';
  /** A service that is asked for what the rules allow. Default: none. */
  readonly http?: HttpAuthorizerOptions | undefined;
}
