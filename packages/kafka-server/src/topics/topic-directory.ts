// Presents streams as topics.

import { createHash } from 'node:crypto';
import { ErrorCode } from '@robustmq/kafka-wire';
import type { ClientReader, MessageFilter, StreamBounds, StreamInfo, StreamReader } from '@robustmq/mqtt-broker';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';

export interface Topic extends StreamInfo {
  readonly topicId: string;
}

/** Every client retries this error after it has refreshed its metadata. */
export const RETRIABLE = ErrorCode.NOT_LEADER_OR_FOLLOWER;

/** In a cluster, the bounds cost a call to the stream's writer. */
const BOUNDS_CACHE_MS = 1000;

export class TopicDirectory {
  readonly #streams: StreamReader;
  readonly #clock: Clock;
  readonly #failures: LimitedLog;
  readonly #topicIds = new Map<string, string>();
  readonly #bounds = new Map<string, { readonly atMs: number; readonly bounds: Promise<StreamBounds> }>();

  constructor({ streams, clock, logger }: { streams: StreamReader; clock: Clock; logger: Logger }) {
    this.#streams = streams;
    this.#clock = clock;
    this.#failures = new LimitedLog(clock, logger, { level: 'warn' });
  }

  /** Returns the topics by name, and by their id with a leading space, which no stream name has. */
  byKey(): ReadonlyMap<string, Topic> {
    return new Map(
      this.list().flatMap((topic) => [[topic.name, topic] as const, [` ${topic.topicId}`, topic] as const]),
    );
  }

  list(): Topic[] {
    return this.#streams.streams().map((stream) => ({ ...stream, topicId: this.#topicIdOf(stream) }));
  }

  /** Whether the stream still has the filters that it had when the topic was listed. */
  hasSameFilters({ id, topicFilters }: Topic): boolean {
    const current = this.#streams.streams().find((stream) => stream.id === id);
    return JSON.stringify(current?.topicFilters) === JSON.stringify(topicFilters);
  }

  /** Finds out which former streams have become empty, so that they are not listed. */
  async refresh(): Promise<void> {
    await Promise.allSettled(
      this.list().flatMap((topic) => (topic.state === 'former' ? this.recentBounds(topic) : [])),
    );
  }

  /** Returns bounds that may be a second old. Errors: StorageError. */
  recentBounds(topic: Topic): Promise<StreamBounds> {
    const cached = this.#bounds.get(topic.id);
    return cached !== undefined && this.#clock.now() - cached.atMs < BOUNDS_CACHE_MS
      ? cached.bounds
      : this.bounds(topic);
  }

  /** Returns the bounds as the stream's writer confirms them. Errors: StorageError. */
  bounds(topic: Topic): Promise<StreamBounds> {
    const bounds = this.#streams.bounds(topic);
    this.#bounds.set(topic.id, { atMs: this.#clock.now(), bounds });
    return bounds;
  }

  /** Logs a storage failure, and returns its error code. */
  failed({ name }: Topic, error: unknown): number {
    this.#failures.say({ stream: name, error: errorMessage(error) }, 'a stream could not be read; Kafka clients retry');
    return RETRIABLE;
  }

  #topicIdOf({ id }: StreamInfo): string {
    const topicId = this.#topicIds.get(id) ?? createHash('sha256').update(id).digest('hex').slice(0, 32);
    this.#topicIds.set(id, topicId);
    return topicId;
  }
}

/** Returns the client's filter for a topic that it has asked for, or an error code. */
export async function openTopic(reader: ClientReader, topic: Topic): Promise<MessageFilter | number> {
  const filter = await reader.authorize(topic);
  if (filter === 'undecided') return RETRIABLE;
  if (filter !== 'deny') return filter;
  reader.reportDenied(topic);
  return ErrorCode.TOPIC_AUTHORIZATION_FAILED;
}

/** Drops repeated entries of a request, which would multiply the work and the size of the response. */
export const distinct = <Item>(items: readonly Item[], keyOf: (item: Item) => unknown): Item[] => [
  ...new Map(items.map((item) => [keyOf(item), item])).values(),
];
