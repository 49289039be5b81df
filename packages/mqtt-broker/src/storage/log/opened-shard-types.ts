import type { Offset, ShardId } from '@robustmq/storage-adapter';

/** The message shards, with their offsets when they were opened. Each list has one entry per shard. */
export interface OpenShards {
  readonly ids: readonly ShardId[];
  readonly starts: readonly Offset[];
  readonly ends: readonly Offset[];
}
