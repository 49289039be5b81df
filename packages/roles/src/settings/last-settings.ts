// What a broker records about its settings for its next start, which can then tell an edit from an old setting. The
// record is in the metadata, so that a backup has it too. It has no secret.
//
//   settings/had-rules/<node>   a LastSettings. 0.15.0 reads and writes only `hasRules`, `revision` and `file`

import type { MetaClient } from '@robustmq/meta-raft/client';
import * as z from 'zod';
import { keyOf, NODE_KEYS } from '../node-table/node-keys.js';

const PREFIX = 'settings/had-rules/';

const LastSettings = z.object({
  /** Whether the settings had access rules or an authorizer. */
  hasRules: z.boolean(),
  /** The revision of the stored configuration, if the broker used one. */
  revision: z.number().optional(),
  /** The node's configuration file. */
  file: z.string().optional(),
  /** Set if the rules are from a file whose path is unknown, as in a backup. */
  hasUnknownFile: z.boolean().optional(),
  /** Set if the settings had plug-ins, which may have authorized. */
  hasUnknownPlugins: z.boolean().optional(),
  /** The last confirmed limits (change-check.ts). */
  limits: z.record(z.string(), z.union([z.number(), z.string(), z.null()])).optional(),
  /** The claims that its rules and quotas use. */
  claims: z.array(z.string()).optional(),
  /** A digest of each other setting that has a risk, by dotted key. Defaults are omitted. */
  digests: z.record(z.string(), z.string()).optional(),
});
export type LastSettings = z.infer<typeof LastSettings>;

export interface FoundSettings {
  readonly record: LastSettings;
  /** False if the record is that of another node. */
  readonly isOwn: boolean;
}

/** Returns the record of this node. A new or restored node gets the latest one. Errors: MetaError. */
export async function readLastSettings(meta: MetaClient, nodeId: number): Promise<FoundSettings | undefined> {
  const { kvs } = await meta.range({ prefix: PREFIX });
  const records = kvs
    .toSorted((one, other) => other.modRevision - one.modRevision)
    .map(({ key, value }) => ({ key, record: LastSettings.parse(JSON.parse(value.toString())) }));
  const own = records.find(({ key }) => key === PREFIX + nodeId)?.record ?? (await recordOfOldCluster(meta, nodeId));
  if (own !== undefined) return { record: own, isOwn: true };
  const [latest] = records;
  // A broker without a volume returns under a new id, so any of the records may be its own.
  const isComplete = records.every(({ record }) => record.claims !== undefined);
  const claims = isComplete ? records.flatMap(({ record }) => record.claims ?? []) : undefined;
  return latest && { record: { ...latest.record, claims, digests: undefined }, isOwn: false };
}

/** In a cluster, a broker of 0.14.0 has recorded its rules for the other brokers. */
async function recordOfOldCluster(meta: MetaClient, nodeId: number): Promise<LastSettings | undefined> {
  const stored = await meta.get(keyOf('settings', nodeId));
  const record = stored && NODE_KEYS.settings.decode(stored.value);
  if (record?.source !== 'own' || record.featureLevel !== undefined) return undefined;
  const hasRules = restrictsTopics((key) =>
    key === 'mqtt.acl.default' ? record.acl?.default : Object.hasOwn(record.digests, key) || undefined,
  );
  const hasUnknownPlugins = Object.hasOwn(record.digests, 'mqtt.plugins');
  return hasRules || hasUnknownPlugins ? { hasRules, hasUnknownFile: true, hasUnknownPlugins } : undefined;
}

/** Whether the settings have access rules or an authorizer, apart from plug-ins. `valueFor` takes a dotted key. */
export function restrictsTopics(valueFor: (key: string) => unknown): boolean {
  const keys = ['mqtt.acl.rules', 'mqtt.acl.http.url', 'mqtt.auth.jwt.acl_claim', 'mqtt.auth.http.acl_field'];
  return valueFor('mqtt.acl.default') === 'deny' || keys.some((key) => [valueFor(key) ?? []].flat().length > 0);
}

/** Writes the record if it has changed. Errors: MetaError. */
export async function writeLastSettings(
  meta: MetaClient,
  { nodeId, record, signal }: { readonly nodeId: number; readonly record: LastSettings; readonly signal?: AbortSignal },
): Promise<void> {
  const value = Buffer.from(JSON.stringify(LastSettings.parse(record))); // in a fixed order
  const options = signal && { signal };
  if ((await meta.get(PREFIX + nodeId, options))?.value.equals(value)) return;
  await meta.put(PREFIX + nodeId, value, options);
}

/** Writes the node's record again, if it has one, to learn whether that is possible. Errors: MetaError. */
export async function rewriteLastSettings(meta: MetaClient, nodeId: number, signal: AbortSignal): Promise<void> {
  const stored = await meta.get(PREFIX + nodeId, { signal });
  if (stored !== undefined) await meta.put(PREFIX + nodeId, stored.value, { signal });
}
