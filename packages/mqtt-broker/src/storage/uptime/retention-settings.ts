// Changes how long messages are retained while the broker runs.

import { at } from '@robustmq/stdx/at';
import type { ShardStorage } from '@robustmq/storage-adapter';
import {
  type MessageShardOptions,
  type MessageShards,
  publisherShardConfig,
  shardConfig,
} from '../log/message-shards.js';

/** @internal The options that make a broker delete messages and sessions by their age or size. */
export type Retention = Record<
  | 'messageRetentionMs'
  | 'messageRetentionBytes'
  | 'messageRetentionTotalBytes'
  | 'retainedAgeSecondsMax'
  | 'sessionExpirySecondsMax',
  number
>;

interface RetentionSettingsDeps {
  /** The engine's own object, from which its components read the current values. */
  readonly options: MessageShardOptions & Retention;
  readonly storage: ShardStorage;
  readonly shards: MessageShards;
  readonly retained: { onMaxAgeChanged(change: { readonly isLower: boolean }): void };
}

/** The size limits are settings of the shards, so they are written again even if unchanged. Errors: StorageError. */
export async function setRetention(retention: Retention, deps: RetentionSettingsDeps): Promise<void> {
  const { options, storage, shards, retained } = deps;
  const ageBefore = options.retainedAgeSecondsMax || Number.POSITIVE_INFINITY;
  const age = retention.retainedAgeSecondsMax || Number.POSITIVE_INFINITY;
  Object.assign(options, retention);
  if (age !== ageBefore) retained.onMaxAgeChanged({ isLower: age < ageBefore });
  for (const shard of shards.trimmed) {
    if (shards.retired.has(shard)) continue;
    const generation = shards.generationOf(shard);
    const count = generation === undefined ? 1 : (options.messageShards ?? 1);
    const config = (generation ?? 1) > 1 ? publisherShardConfig(options, generation ?? 1) : shardConfig(options, count);
    await storage.createShard(at(shards.ids, shard), config);
  }
}
