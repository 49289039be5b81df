// Streams as message shards: each has one shard of its own (shard-slots.ts).
//
//   - A message is appended once: a topic of a stream lies in the stream's shard and in no other. Sessions read it
//     there like any message shard, and replays read it again.
//   - One shard per stream, so that its messages have one order, and one number says how far a reader has come.
//   - Only retention takes messages away, not the cursors of sessions.

import { KiB } from '@robustmq/stdx/byte-size';
import type { ShardConfig } from '@robustmq/storage-adapter';
import { MqttError } from '../protocol/errors.js';
import { covers, overlaps, topicMatches } from '../protocol/topic-filter.js';
import type { SlotHolder } from './shard-slots.js';
import { DEFAULT_STORAGE } from './storage-rules.js';
import { isKindOfStore, type ResolvedStreamPolicy } from './stream-policy.js';

/** A stream that is configured. */
export interface Stream extends ResolvedStreamPolicy {
  /** Among the message shards. */
  readonly shard: number;
}

export class StreamShards {
  readonly #streams: readonly Stream[];

  constructor(streams: readonly Stream[]) {
    this.#streams = streams;
  }

  get isEmpty(): boolean {
    return this.#streams.length === 0;
  }

  /** The shard that a topic's messages are kept in; undefined when no stream has it. */
  shardOf(topicName: string): number | undefined {
    return this.#streams.find(({ topicFilter }) => topicMatches(topicFilter, topicName))?.shard;
  }

  /** The stream that keeps everything the filter can match. */
  covering(topicFilter: string): Stream | undefined {
    return this.#streams.find((stream) => covers(stream.topicFilter, topicFilter));
  }

  /** Whether the shard is that of a configured stream which has no topic of the filter. */
  excludes(shard: number, filter: string): boolean {
    return this.#streams.some((stream) => stream.shard === shard && !overlaps(stream.topicFilter, filter));
  }

  /** Errors: STREAM_NOT_KEPT. */
  coveringOrThrow(filter: string): Stream {
    const stream = this.covering(filter);
    if (stream !== undefined) return stream;
    const kept = this.#streams.map(({ topicFilter }) => topicFilter).join(', ') || 'there is none';
    throw new MqttError('STREAM_NOT_KEPT', `no stream keeps all of ${JSON.stringify(filter)} (streams: ${kept})`);
  }
}

/** The loss that a relaxed stream allows in a crash: a tenth of a second, and no more than a socket's worth. */
const RELAXED = { kind: 'relaxed', ms: 100, bytes: 256 * KiB } as const;

/** The shard a stream is to have. */
export function holderOf({ name, retentionMs, retentionBytes, store }: ResolvedStreamPolicy): SlotHolder {
  const config: ShardConfig = {
    cleanup: 'delete',
    ...(retentionMs > 0 ? { retentionMs } : {}),
    ...(retentionBytes > 0 ? { retentionBytes } : {}),
    ...(store === 'relaxed' ? { durability: RELAXED } : {}),
    ...(store === 'memory' ? { durability: { kind: 'memory' } } : {}),
  };
  return { name, storage: isKindOfStore(store) ? DEFAULT_STORAGE : store, config };
}
