import { assert } from '@robustmq/stdx/assert';
import { hash32 } from '@robustmq/stdx/hash32';

/**
 * Returns a topic's message shard, from the hash of its UTF-8 bytes. Stored data depends on this mapping, so it must
 * never change.
 */
export function topicShard(topicName: string, shards: number): number {
  assert(shards > 0, 'the shard count must be positive');
  return hash32(topicName) % shards;
}
