// Maps streams to message shards. Each stream has its own shard (stream-shard-assignment.ts).
//
//   - A message of a stream is appended only to the stream's shard. Sessions and replays both read it there.
//   - With one shard per stream, messages are totally ordered and a single offset describes a reader's progress.
//   - Only retention deletes messages. Session cursors do not.

import { KiB } from '@robustmq/stdx/byte-size';
import type { ShardConfig } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import { covers, overlaps, topicMatches } from '../../protocol/topic-filter.js';
import { DEFAULT_STORAGE } from './storage-rules.js';
import { isKindOfStore, type ResolvedStreamPolicy } from './stream-config-parser.js';
import type { SlotHolder } from './stream-shard-assignment.js';

export interface ActiveStream extends ResolvedStreamPolicy {
  /** Since when the stream has stored every message of its filter. Unknown if an earlier version started it. */
  readonly sinceMs?: number | undefined;
}

/** A configured stream. */
export interface Stream extends ActiveStream {
  /** Index among the message shards. */
  readonly shard: number;
}

/** A stream that was removed, or whose name, storage or filter was changed. */
export interface FormerStream {
  /** The label of its slot. */
  readonly label: string;
  readonly topicFilter: string;
  /** All messages that it stored under this filter are below this offset. */
  readonly end: number;
}

const shardIn = (streams: readonly Stream[], topicName: string): number | undefined =>
  streams.find(({ topicFilter }) => topicMatches(topicFilter, topicName))?.shard;

export class StreamShards {
  /** Oldest first. */
  former: readonly (FormerStream & Pick<Stream, 'shard'>)[] = [];
  /** The streams that hold every message of their topics. */
  active: readonly Stream[] = [];
  /** The streams to which this broker appends. */
  written: readonly Stream[] = [];
  /** The streams after the change in progress (cluster/stream-plan.ts). Without a change, the active streams. */
  next: readonly Stream[] = [];

  get isEmpty(): boolean {
    return this.active.length === 0;
  }

  /** Returns the shard of the topic's stream, or undefined if no stream matches. */
  shardOf(topicName: string): number | undefined {
    return shardIn(this.written, topicName);
  }

  /** Returns whether the change in progress gives the topic another shard. */
  isMoving(topicName: string): boolean {
    return shardIn(this.active, topicName) !== shardIn(this.next, topicName);
  }

  /** Returns the stream that contains every topic that the filter can match. */
  covering(topicFilter: string): Stream | undefined {
    return this.active.find((stream) => covers(stream.topicFilter, topicFilter));
  }

  /** Like covering(), after the change in progress. */
  coveringNext(topicFilter: string): Stream | undefined {
    return this.next.find((stream) => covers(stream.topicFilter, topicFilter));
  }

  /** Like covering(), unless the change in progress takes topics of the filter out of that stream. */
  coveringThroughout(topicFilter: string): Stream | undefined {
    const stream = this.covering(topicFilter);
    return stream?.shard === this.coveringNext(topicFilter)?.shard ? stream : undefined;
  }

  /** Returns the streams that contain a topic that the filter can match. */
  overlapping(topicFilter: string): Stream[] {
    return this.active.filter((stream) => overlaps(stream.topicFilter, topicFilter));
  }

  /** Like overlapping(), for the former streams. */
  formerOf(topicFilter: string): StreamShards['former'] {
    return this.former.filter((stream) => overlaps(stream.topicFilter, topicFilter));
  }

  /** Returns whether the shard belongs to a configured stream that does not overlap the filter. */
  excludes(shard: number, filter: string): boolean {
    return this.active.some((stream) => stream.shard === shard && !overlaps(stream.topicFilter, filter));
  }

  /** Returns false if the shard belongs to a stream that has never stored a topic of these filters. */
  mayHold(shard: number, filters: readonly string[]): boolean {
    const periods = [...this.former, ...this.active, ...this.next].filter((stream) => stream.shard === shard);
    return periods.length === 0 || periods.some(({ topicFilter }) => filters.some((one) => overlaps(topicFilter, one)));
  }

  /** Errors: STREAM_NOT_KEPT. */
  coveringOrThrow(filter: string): Stream {
    const stream = this.covering(filter);
    if (stream !== undefined) return stream;
    const kept = this.active.map(({ topicFilter }) => topicFilter).join(', ') || 'there is none';
    throw new MqttError('STREAM_NOT_KEPT', `no single stream covers ${JSON.stringify(filter)} (streams: ${kept})`);
  }
}

/** The most that a relaxed stream may lose in a crash: 100 ms of messages, and at most about one socket buffer. */
const RELAXED = { kind: 'relaxed', ms: 100, bytes: 256 * KiB } as const;

/** Returns the shard specification for a stream. */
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
