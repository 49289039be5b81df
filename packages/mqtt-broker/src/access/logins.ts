// Opens everything that depends on one version of the `auth` options. Opening affects no client, so a preview can do it
// too. A reload replaces the result as a whole.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import type { ListenerOptions } from '../network/transport/listener-options.js';
import { parseConfiguredRule } from './acl-rule.js';
import { TIMEOUT_MS_MAX } from './auth-http-client.js';
import type { AuthMethod, AuthOptions } from './auth-options.js';
import type { AnonymousPolicy, Authenticator } from './authenticator.js';
import { CertificateAuthenticator } from './certificate-authenticator.js';
import type { EnhancedAuthenticator } from './enhanced-authenticator.js';
import { HttpAuthenticator, type HttpAuthOptions } from './http-authenticator.js';
import { HttpAuthorizer, type HttpAuthorizerDeps } from './http-authorizer.js';
import { listenerPolicy, orderOf, type Policy } from './login-order.js';
import type { LoginQueue } from './login-queue.js';
import { configuredUsers, PasswordAuthenticator, type UserSource } from './password-authenticator.js';
import { PasswordFile } from './password-file.js';
import type { RevocationTracker } from './revocation-tracker.js';
import { ScramAuthenticator } from './scram-authenticator.js';
import type { StoredUserAuthenticator } from './stored-user-authenticator.js';

export interface OpenedMethod {
  readonly authenticator: Authenticator;
  /** The MQTT 5 enhanced authenticator for the same users. */
  readonly enhanced?: EnhancedAuthenticator;
  /** The users of the password method, in the order of their precedence. */
  readonly sources?: readonly UserSource[];
  readonly file?: (FileStatus & { reload(): Promise<unknown> }) | undefined;
  readonly service?: { readonly problem: string | undefined };
  readonly closer?: { close(): void } | undefined;
}

/** The logins of one listener. */
export interface ListenerLogins extends Policy {
  /** In the order in which they are tried. */
  readonly methods: ReadonlyMap<AuthMethod, OpenedMethod>;
  readonly anonymous: AnonymousPolicy | undefined;
}

export interface Logins {
  readonly options: AuthOptions;
  /** For the listeners without `auth` options of their own. */
  readonly standard: ListenerLogins;
  readonly byListener: ReadonlyMap<string | undefined, ListenerLogins>;
  readonly httpAuthorizer: HttpAuthorizer | undefined;
  /** By their options. The next version keeps those that are unchanged, with their caches and keys. */
  readonly opened: ReadonlyMap<string, OpenedMethod>;
}

/** What outlasts a reload. */
export interface LoginDeps extends Required<Omit<HttpAuthorizerDeps, 'clock'>> {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly admissionTimeoutMs: number;
  readonly listeners: readonly Pick<ListenerOptions, 'name' | 'auth'>[];
  readonly revocations: RevocationTracker;
  readonly queue: LoginQueue;
  readonly storedUsers: () => Promise<StoredUserAuthenticator>;
}

export const loginsOn = ({ standard, byListener }: Logins, listener: string | undefined): ListenerLogins =>
  byListener.get(listener) ?? standard;

export function hashOn(logins: Logins, listener: string | undefined, username: string): Buffer | undefined {
  const { sources = [] } = loginsOn(logins, listener).methods.get('password') ?? {};
  return sources.find((source) => source.hashOf(username))?.hashOf(username)?.key;
}

/** Errors: INVALID_OPTION; MetaError. */
export async function openLogins(options: AuthOptions, deps: LoginDeps, running?: Logins): Promise<Logins> {
  const { rules = [], shareRules = [], http } = options.acl ?? {};
  for (const line of [...rules, ...shareRules]) parseConfiguredRule(line);
  const inTime = { setting: 'acl.http', timeoutMsMax: deps.permissionTimeoutMs, logger: deps.logger };
  const keepsAuthorizer = running && JSON.stringify(http) === JSON.stringify(running.options.acl?.http);
  const httpAuthorizer = keepsAuthorizer
    ? running.httpAuthorizer
    : http && new HttpAuthorizer(withTimeout(http, inTime), deps);
  const opened = new Map<string, OpenedMethod>();
  const openAll = async (order: readonly AuthMethod[], policy: Policy, anonymous = options.anonymous) => {
    const { certificate, psk, listenerFile } = policy;
    const { jwt, http: service, users, passwordFile } = options;
    const settings = {
      certificate: [certificate, psk],
      jwt,
      http: service,
      password: listenerFile ?? [users, passwordFile],
    };
    const methods = new Map<AuthMethod, OpenedMethod>();
    for (const method of order) {
      const key = JSON.stringify([method, settings[method]]);
      const one = opened.get(key) ?? running?.opened.get(key) ?? (await open(method, { ...options, ...policy }, deps));
      opened.set(key, one);
      methods.set(method, one);
    }
    return { certificate, psk, listenerFile, methods, anonymous };
  };
  try {
    const standard = await openAll(orderOf(options.order, options), options);
    const byListener = new Map<string, ListenerLogins>();
    for (const { name, auth } of deps.listeners) {
      if (name === undefined || auth === undefined) continue;
      const policy = listenerPolicy(options, { name, auth });
      byListener.set(name, await openAll(policy.order, policy, auth.anonymous));
    }
    return { options, standard, byListener, httpAuthorizer, opened };
  } catch (error) {
    closeLogins({ opened }, running);
    throw error;
  }
}

/** Closes the methods that `kept` does not use. */
export function closeLogins({ opened }: Pick<Logins, 'opened'>, kept?: Logins): void {
  for (const [key, one] of opened) if (kept?.opened.get(key) !== one) one.closer?.close();
}

async function open(method: AuthMethod, options: AuthOptions & Policy, deps: LoginDeps): Promise<OpenedMethod> {
  const { certificate, psk, jwt, http, listenerFile } = options;
  const { admissionTimeoutMs: timeoutMsMax, logger, clock, revocations, queue } = deps;
  if (method === 'certificate') {
    const stored = await deps.storedUsers();
    return { authenticator: new CertificateAuthenticator(certificate, psk, (name) => stored.loginOf(name)) };
  }
  if (method === 'jwt' && jwt !== undefined) {
    const { JwtAuthenticator } = await import('./jwt-authenticator.js'); // only tokens need jose
    const authenticator = await JwtAuthenticator.open(jwt, clock, logger, (ids) => revocations.add('key', ids));
    authenticator.keyFile?.watch();
    return { authenticator, file: authenticator.keyFile, service: authenticator, closer: authenticator };
  }
  if (method === 'http' && http !== undefined) {
    const inTime = withTimeout(http, { setting: 'auth.http', timeoutMsMax, logger });
    const authenticator = new HttpAuthenticator(inTime, clock);
    return { authenticator, service: authenticator };
  }
  if (listenerFile === undefined) return await openUsers(options, deps);
  const file = await PasswordFile.open(listenerFile, deps);
  file.hasHadUsers = true; // unknown names are refused even while the file is empty
  return { authenticator: new PasswordAuthenticator([file], queue), sources: [file], file: file.watched, closer: file };
}

/** Users in the configuration or the password file take precedence over users in the metadata. */
async function openUsers({ users = {}, passwordFile }: AuthOptions, deps: LoginDeps): Promise<OpenedMethod> {
  const configured = configuredUsers(users);
  const stored = await deps.storedUsers();
  const file = passwordFile === undefined ? undefined : await PasswordFile.open(passwordFile, deps);
  const external = file ? [configured, file] : [configured];
  const enhanced = new ScramAuthenticator({
    get scramSize() {
      return stored.scramSize;
    },
    scramOf: (username) => (external.some((source) => source.hashOf(username)) ? undefined : stored.scramOf(username)),
    loginOf: (username) => stored.loginOf(username),
  });
  const sources = [...external, stored];
  const authenticator = new PasswordAuthenticator(sources, deps.queue);
  return { authenticator, enhanced, sources, file: file?.watched, closer: file };
}

/**
 * Caps `timeoutMs` at `timeoutMsMax`. A larger value causes a warning, not an error, so that existing
 * configurations still start.
 */
function withTimeout<Http extends Pick<HttpAuthOptions, 'timeoutMs'>>(
  http: Http,
  {
    setting,
    timeoutMsMax,
    logger,
  }: { readonly setting: string; readonly timeoutMsMax: number; readonly logger: Logger },
): Http {
  const { timeoutMs = 0 } = http;
  if (timeoutMs <= timeoutMsMax || timeoutMs > TIMEOUT_MS_MAX) return http;
  logger.warn(
    { timeoutMs, used: timeoutMsMax },
    `${setting}.timeout exceeds the time that a client waits for a response: set it to the effective value`,
  );
  return { ...http, timeoutMs: timeoutMsMax };
}
