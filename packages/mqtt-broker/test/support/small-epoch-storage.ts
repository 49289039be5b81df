// Storage that rejects a producer epoch wider than 32 bits.

import {
  type AppendOptions,
  type AppendRecord,
  type AppendResult,
  MemoryShardStorage,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';

export class SmallEpochStorage extends MemoryShardStorage {
  protected override async _append(
    shard: ShardId,
    records: readonly AppendRecord[],
    options: AppendOptions,
  ): Promise<AppendResult> {
    const epoch = options.producer?.epoch ?? 0;
    if (epoch > 0xffff_ffff) throw new StorageError('INVALID_ARGUMENT', `a producer of epoch ${epoch}`);
    return await super._append(shard, records, options);
  }
}
