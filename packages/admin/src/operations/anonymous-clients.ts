// Finds the clients that lose their access when anonymous access ends, which by default it does with the first login.

import { type AccessStore, isBridge } from '@robustmq/mqtt-broker/access';
import { type Config, enabledListeners, isLoopback, parseAddress } from '@robustmq/node-runtime';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { ClientList, KafkaGroupList } from '../api-schemas/index.js';
import { int } from '../peer-queries/status-descriptions.js';

const PAGE_CLIENTS = 1000;
const PAGES_MAX = 100;
const NAMED_MAX = 10;

export const KEEP_LOCAL_CLIENTS = 'mqtt.auth.anonymous = "loopback"';

export type ListClients = (query: {
  search: string;
  connected: boolean;
  limit: number;
  cursor?: string;
}) => Promise<Pick<ClientList, 'items' | 'nextCursor'>>;

/** Returns the ids of the anonymous clients that are connected from their node's machine, or that are offline. */
export async function anonymousClients(list: ListClients, state: 'local' | 'offline'): Promise<string[]> {
  const ids = new Set<string>();
  const connected = state === 'local';
  for (const search of connected ? ['127.', '::1'] : ['']) {
    let cursor: string | undefined;
    for (let pages = 0; pages < PAGES_MAX && (pages === 0 || cursor !== undefined); pages++) {
      const page = await list({ search, connected, limit: PAGE_CLIENTS, ...(cursor && { cursor }) });
      for (const { clientId, username, remoteAddress = '' } of page.items) {
        const isLocal = isLoopback(parseAddress(remoteAddress)?.host ?? remoteAddress);
        if (username === undefined && !isBridge(clientId) && (isLocal || !connected)) ids.add(clientId);
      }
      cursor = page.nextCursor;
    }
  }
  return [...ids];
}

export type ListKafkaGroups = (query: { limit: number }) => Promise<Pick<KafkaGroupList, 'items'>>;

/** Returns the ids of the group members on their node's machine. A group does not record whether they have logged in. */
export async function localKafkaConsumers(list: ListKafkaGroups): Promise<string[]> {
  const { items } = await list({ limit: PAGE_CLIENTS });
  const members = items.flatMap((group) => group.members).filter(({ host }) => isLoopback(host));
  return [...new Set(members.map(({ clientId }) => clientId))];
}

export function nameClients(ids: readonly string[]): string {
  const named = ids.slice(0, NAMED_MAX).map((id) => JSON.stringify(shortText(id)));
  return named.join(', ') + (ids.length > NAMED_MAX ? ` and ${int(ids.length - NAMED_MAX)} more` : '');
}

type Listening = Pick<Config, 'mqtt' | 'kafka'>;

/** Whether a port has no `anonymous` setting. */
export const hasAnonymousDefault = ({ mqtt, kafka }: Listening): boolean =>
  mqtt.auth.anonymous === undefined &&
  (enabledListeners(mqtt.listeners).some(({ auth }) => auth.anonymous === undefined) ||
    [kafka.bind, kafka.tls.bind].some((bind) => bind !== 'off'));

const policiesOf = ({ mqtt }: Listening) => [mqtt.auth, ...enabledListeners(mqtt.listeners).map(({ auth }) => auth)];

export const checksPasswords = (config: Listening): boolean =>
  policiesOf(config).some(({ order }) => order?.includes('password'));

/** Whether the settings have a login. A plug-in may have one too. */
export function hasConfiguredLogin(config: Listening): boolean {
  const { users, jwt, http } = config.mqtt.auth;
  const isLogin = (one: ReturnType<typeof policiesOf>[number]): boolean =>
    one.password_file !== undefined ||
    [one.certificate_username, one.psk_username].some((field = 'none') => field !== 'none');
  return (
    (jwt.jwks_url ?? jwt.key_file ?? http.url ?? Object.keys(users)[0]) !== undefined ||
    policiesOf(config).some(isLogin)
  );
}

export interface AnonymousAccessEnd {
  readonly warning: string;
  /** The number of connections that it closes. */
  readonly connections: number;
}

/** Describes the end of anonymous access, if a new user would cause it. Errors: MetaError. */
export async function endOfAnonymousAccess(
  config: Listening,
  store: Pick<AccessStore, 'count' | 'hasHad'>,
  lists: { readonly clients: ListClients; readonly kafkaGroups: ListKafkaGroups } | undefined,
): Promise<AnonymousAccessEnd | undefined> {
  if (!hasAnonymousDefault(config) || hasConfiguredLogin(config) || !checksPasswords(config)) return undefined;
  if ((await store.count('users')) > 0 || (await store.hasHad('users'))) return undefined;
  // A failing Kafka listener must not prevent the first user.
  const consumers = lists ? await localKafkaConsumers(lists.kafkaGroups).catch(() => []) : [];
  const local = lists ? [...(await anonymousClients(lists.clients, 'local')), ...consumers] : [];
  const offline = lists ? await anonymousClients(lists.clients, 'offline') : [];
  const hasExceptions = enabledListeners(config.mqtt.listeners).some(({ auth }) => auth.anonymous !== undefined);
  const sentences = [
    `this is the first user, so clients on the server's machine need a login too${hasExceptions ? ', except on listeners that set auth.anonymous' : ''}`,
    local.length > 0 && `These anonymous clients are disconnected: ${nameClients(local)}`,
    offline.length > 0 && `These are offline, and need a login to return: ${nameClients(offline)}`,
    local.length + offline.length > 0 && 'Persistent sessions keep their queues',
    `To admit local clients without a login, set ${KEEP_LOCAL_CLIENTS}, and reload the configuration`,
  ];
  return { warning: sentences.filter(Boolean).join('. '), connections: local.length };
}
