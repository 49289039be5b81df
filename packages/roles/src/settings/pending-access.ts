// Says how the access settings that await a restart may change what clients can do. Pure.

import type { PendingAccess } from '@robustmq/mqtt-broker/internal';
import { type Config, enabledListeners, isAmong } from '@robustmq/node-runtime';
import { ACCESS_SETTINGS, type ClassifiedChange, classifyChanges } from '@robustmq/node-runtime/internal';

type Logins = Config['mqtt']['auth'];
type Identified = NonNullable<PendingAccess['identified']>;

const keyOf = ({ path }: ClassifiedChange): string => path.join('.');

/** Returns the changes that await a restart, and on which new access rules may rely. */
export function dependentChanges(before: Config, after: Config): ClassifiedChange[] {
  const open = enabledListeners(before.mqtt.listeners).map(({ name }) => name);
  const hasClients = ({ path: [table, part, name = ''] }: ClassifiedChange): boolean => {
    if (table === 'kafka') return (part === 'tls' ? before.kafka.tls.bind : before.kafka.bind) !== 'off';
    return part !== 'listeners' || open.includes(name);
  };
  return classifyChanges(before, { config: after }).filter(
    (one) => isAmong(keyOf(one), ACCESS_SETTINGS) && !one.row.reloads && !one.row.independent?.(one) && hasClients(one),
  );
}

export function pendingAccess(before: Config, after: Config): PendingAccess {
  const changes = dependentChanges(before, after);
  const old = claimsOf(before.mqtt.auth);
  const next = claimsOf(after.mqtt.auth);
  const identified = identifiedClients(changes.map(keyOf), before, after);
  return {
    claims: (['jwt', 'lists', 'http'] as const).flatMap((from) => next[from].filter((one) => !old[from].includes(one))),
    hasUsernames: changes.some(({ row }) => row.supplies === 'username'),
    hasLoginRules: changes.some(
      ({ row, after: source }) =>
        row.supplies === 'rules' && (source !== undefined || after.mqtt.acl.rules.length === 0),
    ),
    restricted: restrictedUsers(changes.map(keyOf), before, after),
    grantsParts: before.mqtt.acl.subscriptions === 'whole' && after.mqtt.acl.subscriptions === 'part',
    ...(identified.clients.length > 0 && { identified }),
  };
}

const checksTokens = ({ jwt }: Logins): boolean => (jwt.jwks_url ?? jwt.key_file) !== undefined;

export const claimsOf = (logins: Logins) => ({
  jwt: checksTokens(logins) ? logins.jwt.claims : [],
  lists: logins.jwt.list_claims,
  http: logins.http.url === undefined ? [] : logins.http.claims,
});

/** Whether a client that sends a user name may be admitted without it. */
function ignoresNames({ mqtt: { auth, listeners } }: Config): boolean {
  // A password file does not count, because it may be empty.
  const hasUsers = Object.keys(auth.users).length > 0 && auth.order.includes('password');
  const checksNames = hasUsers || checksTokens(auth) || auth.http.url !== undefined;
  return !checksNames || enabledListeners(listeners).some((listener) => listener.auth.order !== undefined);
}

/** The settings that concern only the clients that they name. */
const PER_USER_SETTINGS = ['mqtt.auth.anonymous', 'mqtt.auth.users', 'mqtt.auth.client_ids'];

/**
 * Returns the users whose clients are admitted now, but may be refused after the restart. The empty name stands for
 * anonymous clients.
 */
function restrictedUsers(keys: readonly string[], before: Config, after: Config): PendingAccess['restricted'] {
  if (!keys.every((key) => PER_USER_SETTINGS.includes(key))) return 'all';
  const old = before.mqtt.auth;
  const next = after.mqtt.auth;
  const users = Object.keys({ ...old.users, ...next.users }).filter((name) => old.users[name] !== next.users[name]);
  // A service or a plug-in may know such a user by another name.
  if (users.length > 0 && (old.http.url !== undefined || before.mqtt.plugins.length > 0)) return 'all';
  const refusesAnonymous =
    (old.anonymous !== next.anonymous && (old.anonymous === 'everywhere' || next.anonymous === 'nowhere')) ||
    (users.length > 0 && ignoresNames(before));
  return [
    ...(refusesAnonymous ? [''] : []),
    ...users,
    ...Object.keys(next.client_ids).filter((name) => old.client_ids[name] !== next.client_ids[name]),
  ];
}

/** The settings that can change which login method decides about a client. */
const LOGIN_SETTINGS = /^mqtt\.(auth\.(?!anonymous|client_ids)|listeners\.[^.]+\.auth\.(?!anonymous)|plugins$)/;
/** The settings that can change whether a client is identified by a certificate or a pre-shared key. */
const CERTIFICATE_SETTINGS = /\.(certificate_username|psk_username|order|client_certificate|ca|psk_file|proxy_\w+)$/;

/** Returns the anonymous clients that may get a name at the restart. */
function identifiedClients(keys: readonly string[], before: Config, after: Config): Identified {
  const { auth, listeners, plugins } = after.mqtt;
  const changes = (pattern: RegExp): boolean => keys.some((key) => pattern.test(key));
  const namesByCertificate = [auth, ...enabledListeners(listeners).map((listener) => listener.auth)].some(
    ({ certificate_username: field = 'none', psk_username: identity = 'none' }) =>
      field !== 'none' || identity !== 'none',
  );
  const clients: Identified['clients'][number][] = [];
  if (changes(LOGIN_SETTINGS)) {
    if (ignoresNames(before)) clients.push('named');
    if (ignoresNames(before) || changes(/\.(jwks_url|key_file|order)$/)) clients.push('unnamed');
    if (plugins.length > 0) clients.push('withCredentials');
  }
  // A login service can also identify a client by its id or its address.
  const asksService = auth.http.url !== undefined && changes(/\.(auth\.http\.url|order)$/);
  if (asksService || (namesByCertificate && changes(CERTIFICATE_SETTINGS))) clients.push('all');
  return { clients, getRules: (auth.jwt.acl_claim ?? auth.http.acl_field) !== undefined };
}
