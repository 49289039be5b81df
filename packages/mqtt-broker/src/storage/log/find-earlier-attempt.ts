// Storage deduplicates a will or a delayed message only within a shard. If the message has just changed its shard, an
// attempt before a crash may have stored it in the old one. The next attempt must then go to that shard too.

import { at } from '@robustmq/stdx/at';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { type Producer, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { Message } from '../../protocol/message.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import { FENCE_RECORD, UNREACHABLE_END } from './fence-record.js';
import type { MessageShards } from './message-shards.js';
import { topicShard } from './topic-partitioner.js';

/** The producer of one message. `shard` is set if the message was found there. */
export type MessageProducer = Producer & { shard?: number };
export type AttemptDeps = { readonly shards: MessageShards; readonly storage: ShardStorage; readonly clock: Clock };

/** A change waits for the failover of a crashed broker, so the retries of its messages end soon after the change. */
const RECENT_MS = 600_000;

/** Sets `producer.shard`. Returns false if only one shard can have the message. Errors: StorageError. */
export async function findEarlierAttempt(
  { topicName, publisherId }: Pick<Message, 'topicName' | 'publisherId'>,
  producer: MessageProducer,
  deps: AttemptDeps,
) {
  const { shards, storage, clock } = deps;
  const { former, active, next } = shards.streams;
  const { change, raise, changedMs = 0 } = shards.routing ?? {};
  if ((change ?? raise) === undefined && (changedMs === 0 || ageOf(clock, changedMs) > RECENT_MS)) return false;
  const generations = new Set(shards.ids.map((_, shard) => shards.generationOf(shard) ?? 1));
  const candidates = new Set([
    topicShard(topicName, shards.written),
    ...[...generations].flatMap((generation) => {
      const among = shards.shardsOf(generation);
      return among === undefined ? [] : shards.shardOfPublisher(publisherId, among);
    }),
    ...[...shards.trimmed].filter((shard) => shards.generationOf(shard) === undefined), // the shards of storage rules
    ...[...former, ...active, ...next].flatMap((one) => (topicMatches(one.topicFilter, topicName) ? one.shard : [])),
  ]);
  // The search writes nothing, so a full disk must not reject it.
  const options = { producer, ifEnd: UNREACHABLE_END, priority: 'reclaim' } as const;
  const probe = async (shard: number) => {
    try {
      await storage.append(at(shards.ids, shard), [FENCE_RECORD], options);
      producer.shard = shard;
    } catch (error) {
      if (!(error instanceof StorageError && ['END_MOVED', 'NOT_SUPPORTED'].includes(error.code))) throw error;
    }
  };
  if (candidates.size > 1) await Promise.all([...candidates].map(probe));
  return candidates.size > 1;
}
