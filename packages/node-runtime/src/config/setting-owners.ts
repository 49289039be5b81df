// Every setting has one owner: the cluster, which may store it, or the node. Keys are in the declared form. Pure.

import { maskUrl } from '@robustmq/stdx/url-secrets';
import type { Assignment } from './setting-assignment.js';

/** Settings and whole tables. */
export const CLUSTER_SETTINGS: readonly string[] = [
  ...['auth', 'acl', 'topics', 'presence', 'limits', 'checks', 'flapping'].map((table) => `mqtt.${table}`),
  'mqtt.cluster.message_shards',
  ...['queues', 'streams', 'bridges', 'quotas', 'kafka.topics'],
  ...['retention_ms', 'retention_total_bytes', 'retention_bytes', 'compaction_interval_ms'].map(
    (name) => `journal.${name}`,
  ),
];

/** The limits that depend on the machine. */
export const NODE_LIMITS: readonly string[] = [
  'max_connections',
  'max_node_packet_bytes',
  'max_node_queued_bytes',
  'max_node_subscriptions',
].map((name) => `mqtt.limits.${name}`);

/** Whether the key is one of these settings, or a part of one of these tables. */
export const isAmong = (key: string, settings: readonly string[]): boolean =>
  settings.some((one) => `${key}.`.startsWith(`${one}.`));

export const isClusterSetting = (key: string): boolean => isAmong(key, CLUSTER_SETTINGS) && !isAmong(key, NODE_LIMITS);

/** Plug-ins belong to the node, because they are its files. But all brokers should have the same. */
export const isSharedSetting = (key: string): boolean => isClusterSetting(key) || key === 'mqtt.plugins';

/** Slack, Discord and others put the secret of a webhook in its path. */
const SECRET_PATH = /^https?:\/\/(hooks\.[^/]+\/.|[^/]+\/.*([a-z\d]{20}|[\da-f]{8}(-[\da-f]{4}){3}-))/i;

export const isSecretUrl = (url: string): boolean => maskUrl(url) !== url || SECRET_PATH.test(url.trim());

/** Whether this part of a cluster setting is a secret, and so belongs to the node. */
export function isSecret({ path, value }: Pick<Assignment, 'path' | 'value'>): boolean {
  const [table, , name] = path;
  if (table === 'bridges' && (name === 'password' || name === 'headers')) return true;
  const urls = [value].flat().filter((one) => typeof one === 'string');
  if (table === 'bridges') return name === 'url' && urls.some(isSecretUrl);
  // The path of a login service often has the id of a tenant.
  return /^mqtt\.(auth|acl)\.\w+\.(jwks_)?url$/.test(path.join('.')) && urls.some((url) => maskUrl(url) !== url);
}

/** Returns the bridges of which these assignments have nothing but what a node may add to a stored bridge. */
export function secretOnlyBridges(assignments: readonly Assignment[]): Set<string> {
  const ofBridges = assignments.filter(({ path }) => path[0] === 'bridges');
  const names = new Set(ofBridges.filter(isSecret).map(({ path }) => path[1] ?? ''));
  // A value of another type must reach the validation.
  const isText = (value: unknown): boolean =>
    typeof value === 'string' || (typeof value === 'object' && Object.values(value ?? {}).every(isText));
  for (const one of ofBridges) if (!isSecret(one) || !isText(one.value)) names.delete(one.path[1] ?? '');
  return names;
}
