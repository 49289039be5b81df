// The options of the session engine. Numeric and enumerated options are described in limits/option-tables.ts.

import { inRange } from '@robustmq/stdx/option-ranges';
import { type MemoryShares, memorySharesOf } from '../../limits/memory-shares.js';
import { type OptionsOf, resolveOptions, SESSION_OPTIONS } from '../../limits/option-tables.js';
import type { Warn } from '../../protocol/config-entry-parser.js';
import { MqttError } from '../../protocol/errors.js';
import { covers } from '../../protocol/topic-filter.js';
import { resolveWatchRules, type WatchRule } from '../../publishing/silence/watch-rules.js';
import {
  initialPolicy,
  type QueueEntry,
  type QueueOptions,
  resolveQueueEntries,
  shardOrderWarning,
} from '../../sessions/routing/share-group-policy.js';
import { withDeadLetterStream } from '../../share-groups/dead-letters/group-dead-letter.js';
import { resolveStorageRules, type StorageRule } from '../../storage/log/storage-rules.js';
import {
  type ResolvedStreamPolicy,
  resolveStreamPolicies,
  type StreamPolicy,
} from '../../storage/log/stream-config-parser.js';

export interface EngineOptions extends OptionsOf<typeof SESSION_OPTIONS> {
  /**
   * The tenant name, which is part of every shard name and key and so isolates messages and sessions. 1 to 64
   * characters from `[A-Za-z0-9_-]`. Default `default`.
   */
  readonly tenant?: string;
  /**
   * Topics whose messages are stored for replay, such as `{ name: 'sensors', topicFilter: 'sensors/#' }`.
   * Default: none, because streams use disk space.
   */
  readonly streams?: readonly (StreamPolicy | string)[];
  /**
   * Rules that route topics to a named storage, such as `redis telemetry/#`. The first matching rule applies
   * (storage/log/storage-rules.ts). Pass the storages to startBroker(). Default: none. Setting: `storage.rules`.
   */
  readonly storageRules?: readonly (StorageRule | string)[];
  /**
   * Topics that raise an alarm below `$silent/` when they stop: `sensors/#` learns each topic's limit, and
   * `freezer/# silent=10m` sets it. `silent=off` excludes a filter, and an empty list turns the feature off. Default:
   * `['#']`. Setting: `mqtt.topics.watch`.
   */
  readonly watch?: readonly string[];
  /**
   * Queues by name, such as `{ workers: { filter: 'jobs/#' } }`. Without a filter, the options apply to the share group
   * of that name. Set them on all brokers of a cluster. Default: none.
   */
  readonly queues?: Readonly<Record<string, QueueOptions>>;
  /**
   * Whether each client's state is retained at `$presence/<client id>`. Set it on all brokers of a cluster. Default:
   * false. Setting: `mqtt.presence.enabled`.
   */
  readonly presence?: boolean;
  /**
   * How long the presence of an offline client is retained, in seconds. Default: 86,400. Range: 1 to 4,294,967,295.
   * Setting: `mqtt.presence.offline_expiry`.
   */
  readonly presenceExpirySeconds?: number;
}

export type ResolvedEngineOptions = Readonly<
  Required<Omit<EngineOptions, 'streams' | 'storageRules' | 'watch' | 'queues'>>
> & {
  readonly watch: readonly WatchRule[];
  readonly shareGroups: readonly QueueEntry[];
  readonly storageRules: readonly StorageRule[];
  readonly streams: readonly ResolvedStreamPolicy[];
  /** @internal */
  readonly memoryShares: MemoryShares;
};

const DEFAULTS = {
  tenant: 'default',
  streams: [],
  storageRules: [],
  watch: ['#'],
  queues: {},
  presence: false,
  presenceExpirySeconds: 86_400,
} as const satisfies { readonly [Name in Exclude<keyof EngineOptions, keyof typeof SESSION_OPTIONS>]: unknown };

export const ENGINE_OPTIONS: readonly string[] = [...Object.keys(SESSION_OPTIONS), ...Object.keys(DEFAULTS)];

const refuse = (problem: string): MqttError => new MqttError('INVALID_OPTION', problem);

/** @internal Applies defaults and rejects out-of-range values. Errors: INVALID_OPTION. */
export function resolveEngineOptions(given: EngineOptions, warn?: Warn): ResolvedEngineOptions {
  const { tenant = DEFAULTS.tenant, streams = DEFAULTS.streams, storageRules = DEFAULTS.storageRules } = given;
  if (!/^[A-Za-z0-9_-]{1,64}$/.test(tenant)) throw refuse(`tenant "${tenant}": 1 to 64 of A-Z a-z 0-9 _ - are allowed`);
  const { presence = DEFAULTS.presence, presenceExpirySeconds: expiry = DEFAULTS.presenceExpirySeconds } = given;
  if (typeof presence !== 'boolean') throw refuse('presence must be true or false');
  const shareGroups = resolveQueueEntries(given.queues ?? DEFAULTS.queues, warn);
  const resolved = resolveOptions(SESSION_OPTIONS, given, '');
  const { shareStrategy, publisherShards } = resolved;
  const streamPolicies = resolveStreamPolicies(streams, warn);
  const policies = shareGroups.map(initialPolicy);
  withDeadLetterStream(streamPolicies, policies); // a new queue must be able to store its dead letters
  const sharded = policies.filter(({ filter = '#' }) => !streamPolicies.some((one) => covers(one.topicFilter, filter)));
  const orderWarnings = [
    ...shardOrderWarning('the default share strategy', shareStrategy, publisherShards),
    ...sharded.flatMap((one) => shardOrderWarning(`the share group ${one.group}`, one.strategy, publisherShards)),
  ];
  for (const warning of orderWarnings) warn?.(warning);
  return {
    ...resolved,
    memoryShares: memorySharesOf(Number.POSITIVE_INFINITY), // startBroker() knows the memory
    tenant,
    shareGroups,
    streams: withDeadLetterStream(streamPolicies, shareGroups),
    storageRules: resolveStorageRules(storageRules, warn),
    watch: resolveWatchRules(given.watch ?? DEFAULTS.watch, warn),
    presence,
    presenceExpirySeconds: inRange('presenceExpirySeconds', expiry, { low: 1, high: 0xffff_ffff }, refuse),
  };
}
