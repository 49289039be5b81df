// Opens or creates a tenant's message shards at startup. The shards over which topics are hashed come first, followed
// by the shards of streams and storage rules (log/stream-shard-assignment.ts).

import { assert } from '@robustmq/stdx/assert';
import type { ShardConfig, ShardStorage } from '@robustmq/storage-adapter';
import { MqttError } from '../protocol/errors.js';
import type { OpenShards } from './opened-shard-types.js';
import { countSpread, removeRetired, type SpreadAgreement } from './remove-legacy-shards.js';
import { DEFAULT_STORAGE, type StorageRule, StorageRules } from './storage-routing-rules.js';
import type { ResolvedStreamPolicy } from './stream-config-parser.js';
import { openSlots, type SlotAgreement, type SlotHolder, slotPrefix } from './stream-shard-assignment.js';
import { holderOf, StreamShards } from './stream-shards.js';

export interface MessageShardOptions {
  readonly tenant: string;
  /** The number of shards. If undefined, new messages go to one shard, and existing shards remain readable. */
  readonly messageShards: number | undefined;
  readonly messageRetentionMs: number;
  readonly messageRetentionBytes: number;
  readonly messageRetentionTotalBytes: number;
  readonly storageRules: readonly StorageRule[];
  readonly streams: readonly ResolvedStreamPolicy[];
}

export interface MessageShards extends OpenShards {
  readonly streams: StreamShards;
  /** Streams that cannot be given a shard while peer brokers are running. */
  readonly later: readonly string[];
  readonly rules: StorageRules;
  /** Shards that are trimmed once every session has consumed a message. Stream shards are subject only to retention. */
  readonly trimmed: ReadonlySet<number>;
  /** Number of leading shards that hold topics without a stream or storage rule. */
  readonly spread: number;
  /** Number of leading shards that receive new messages. */
  readonly written: number;
  /** Shards that hold only older queued messages and receive no new ones. */
  readonly retired: ReadonlySet<number>;
  /** The storage name of each shard. */
  readonly storages: readonly string[];
}

/**
 * Version 0.1.0 used this many shards, and limited each of them to messageRetentionBytes. A single shard gets the sum
 * of those limits.
 */
const LEGACY_SHARD_COUNT = 16;

export interface MessageShardDeps {
  readonly storage: ShardStorage;
  readonly otherStorages: readonly string[];
  /** Coordinates slots and the shard count between the brokers of a cluster. */
  readonly agreement?: (SlotAgreement & SpreadAgreement) | undefined;
}

/**
 * Opens the shards. `storage` combines all storages, and `otherStorages` lists the names that rules and streams may
 * use. Errors: StorageError, INVALID_OPTION.
 */
export async function openMessageShards(
  options: MessageShardOptions,
  { storage, otherStorages, agreement }: MessageShardDeps,
): Promise<MessageShards> {
  const { tenant } = options;
  const prefix = `mqtt/${tenant}/messages/`;
  const existing = await openable(options, { prefix, storage, agreement });
  const messageShards = options.messageShards ?? Math.max(existing, 1);
  if (existing > 0 && existing !== messageShards)
    throw new MqttError(
      'INVALID_OPTION',
      `messageShards is ${messageShards}, but the existing messages are in ${existing} shards: topics would change shards, so keep ${existing}`,
    );
  const written = options.messageShards ?? 1;
  assert(written <= messageShards, 'written shards must exist');
  const config = shardConfig(options, written);
  const named = new Set(options.storageRules.map((rule) => rule.storage).filter((name) => name !== DEFAULT_STORAGE));
  const ofRules = [...named].map((name) => ({ name: '', storage: name, config: shardConfig(options, 1) }));
  const [spread, slots] = await Promise.all([
    openSpread(storage, { config, prefix, count: messageShards }),
    openSlots([...options.streams.map(holderOf), ...ofRules], {
      storage,
      tenant,
      otherStorages,
      agreement,
      behind: messageShards,
    }),
  ]);
  const later = options.streams.filter((policy) => slots.slotOf(holderOf(policy)) < 0);
  const shardOf = (holder: Pick<SlotHolder, 'name' | 'storage'>) => {
    const slot = slots.slotOf(holder);
    assert(slot >= 0, 'a stream must have a slot');
    return messageShards + slot;
  };
  assert(slots.storages.length === slots.shards.ids.length, 'each slot must have a storage');
  return {
    ids: [...spread.ids, ...slots.shards.ids],
    starts: [...spread.starts, ...slots.shards.starts],
    ends: [...spread.ends, ...slots.shards.ends],
    streams: new StreamShards(
      options.streams
        .filter((policy) => !later.includes(policy))
        .map((policy) => ({ ...policy, shard: shardOf(holderOf(policy)) })),
    ),
    later: later.map(({ name }) => name),
    rules: new StorageRules(options.storageRules, (name) =>
      name === DEFAULT_STORAGE || slots.slotOf({ name: '', storage: name }) < 0
        ? undefined
        : shardOf({ name: '', storage: name }),
    ),
    storages: [...spread.ids.map(() => DEFAULT_STORAGE), ...slots.storages],
    spread: messageShards,
    written,
    retired: new Set(Array.from({ length: messageShards - written }, (_, n) => written + n)),
    trimmed: new Set([...spread.ids.keys(), ...[...slots.ofRules].map((slot) => messageShards + slot)]),
  };
}

/** Returns the retention settings for one of `count` shards that share a storage's total limit. */
export function shardConfig(options: MessageShardOptions, count: number): ShardConfig {
  const limits = [
    options.messageRetentionBytes * (options.messageShards === undefined ? LEGACY_SHARD_COUNT : 1),
    Math.ceil(options.messageRetentionTotalBytes / count),
  ].filter((bytes) => bytes > 0);
  return {
    cleanup: 'delete',
    ...(options.messageRetentionMs > 0 ? { retentionMs: options.messageRetentionMs } : {}),
    ...(limits.length > 0 ? { retentionBytes: Math.min(...limits) } : {}),
  };
}

/** Removes retired shards that are no longer needed, and returns the number of remaining shards. */
async function openable(
  { tenant, messageShards }: MessageShardOptions,
  { prefix, storage, agreement }: Pick<MessageShardDeps, 'storage' | 'agreement'> & { readonly prefix: string },
): Promise<number> {
  const existing = await countSpread(storage, prefix);
  if (messageShards !== undefined || existing <= 1) return existing;
  const hasSlots = (await storage.listShards(slotPrefix(tenant))).length > 0;
  // Count again, because another starting broker may have removed shards before it assigned slots.
  if (hasSlots) return await countSpread(storage, prefix);
  return await removeRetired({ prefix, existing, written: 1 }, { storage, agreement });
}

async function openSpread(
  storage: ShardStorage,
  { config, prefix, count }: { readonly config: ShardConfig; readonly prefix: string; readonly count: number },
): Promise<OpenShards> {
  // Open in parallel, because the first startup creates the shards, and each costs a metadata write and a disk write.
  const opened = await Promise.all(
    Array.from({ length: count }, async (_, n) =>
      storage.describeShard(await storage.createShard(`${prefix}${n}`, config)),
    ),
  );
  return {
    ids: opened.map(({ shard }) => shard),
    ends: opened.map(({ end }) => end),
    starts: opened.map(({ logStart }) => logStart),
  };
}
