// The type check of this file shows that subclasses written for version 0.3.0 compile.

import { expect, it } from '@jest/globals';
import {
  type AppendListener,
  type AppendOptions,
  type AppendRecord,
  type AppendResult,
  type EndListener,
  type FollowListener,
  type GroupCommitOptions,
  type GroupOffset,
  type KeyQuery,
  MemoryShardStorage,
  type Offset,
  type ReadOptions,
  type ReadResult,
  type ShardConfig,
  type ShardDescription,
  type ShardId,
  type ShardStorage,
  type StoredRecord,
  type TagQuery,
} from './index.js';

/** Overrides each public method whose signature has been extended. */
class Subclass extends MemoryShardStorage {
  override createShard(name: string, config: ShardConfig): Promise<ShardId> {
    return super.createShard(name, config);
  }
  override deleteShard(shard: ShardId): Promise<void> {
    return super.deleteShard(shard);
  }
  override describeShard(shard: ShardId): Promise<ShardDescription> {
    return super.describeShard(shard);
  }
  override append(
    shard: ShardId,
    records: readonly AppendRecord[],
    options: AppendOptions = {},
  ): Promise<AppendResult> {
    return super.append(shard, records, options);
  }
  override read(shard: ShardId, options: ReadOptions): Promise<ReadResult> {
    return super.read(shard, options);
  }
  override offsetAtTime(shard: ShardId, timestampMs: number): Promise<Offset> {
    return super.offsetAtTime(shard, timestampMs);
  }
  override readByKey(shard: ShardId, query: KeyQuery): Promise<StoredRecord | undefined> {
    return super.readByKey(shard, query);
  }
  override readByTag(shard: ShardId, query: TagQuery): Promise<ReadResult> {
    return super.readByTag(shard, query);
  }
  override onEnd(shard: ShardId, listener: EndListener): () => void {
    return super.onEnd(shard, listener);
  }
  override watch(shard: ShardId, listener: AppendListener): () => void {
    return super.watch(shard, listener);
  }
  override follow(shard: ShardId, from: Offset, listener: FollowListener): () => void {
    return super.follow(shard, from, listener);
  }
  override trim(shard: ShardId, before: Offset): Promise<void> {
    return super.trim(shard, before);
  }
  override commitOffsets(group: string, offsets: readonly GroupOffset[], options?: GroupCommitOptions): Promise<void> {
    return super.commitOffsets(group, offsets, options);
  }
  protected override _append(...[shard, records, options = {}]: Parameters<ShardStorage['append']>) {
    return super._append(shard, records, options);
  }
  protected override _watch(shard: ShardId, listener: Parameters<ShardStorage['watch']>[1]) {
    return super._watch(shard, listener);
  }
}

it('a subclass with the released signatures is a ShardStorage', async () => {
  const storage: ShardStorage = new Subclass();
  await storage.createShard('s');
  await storage.append('s', [{ payload: 'a' }]);
  expect((await storage.follow('s', { from: 0 }).next()).value).toMatchObject({ payload: Buffer.from('a') });
  expect((await storage.watch('s').next()).value).toBe(1);
  // @ts-expect-error An offset requires a handler.
  expect(() => storage.follow('s', 0)).toThrow('handler');
  // @ts-expect-error The iterator is not an unsubscribe function.
  storage.watch('s') satisfies () => void;
  await storage.close();
});
