// The messages of this broker for a target that is no broker, each with its number where a stream keeps its topic.
//
// The session and its subscriptions are those of link/own-session.ts, with two differences. A target that knows its
// place in a stream gets the stream from there on, whatever the session has had. And each subscription has an
// identifier, by which the broker says what has brought a message: a user property alone could be of the publisher.

import { covers, type PublishPacket } from '@robustmq/mqtt-broker/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { QueuedFilter } from '../contract/queue-records.js';
import type { Sink } from '../contract/sink.js';
import type { Queue } from '../link/bridge-queue.js';
import type { ClientConnection } from '../link/client-connection.js';
import {
  connectToOwnSession,
  identifierOf,
  type OwnSessionDeps,
  replayFrom,
  streamsOf,
  subscribeHere,
} from '../link/own-session.js';
import { takePublishedAt } from '../mqtt/properties.js';

export interface SourceOptions {
  readonly queue: Queue;
  /** Messages under way at one time. */
  readonly window: number;
}

/** A message without what the broker has added to it. */
export interface SourceMessage {
  readonly message: PublishPacket;
  readonly publishedAtMs: number;
  /** The filter that it counts for. */
  readonly filter: string;
  readonly offset: number | undefined;
  /** Where the log has the message: equal messages have different places. Undefined for one that is not there. */
  readonly place: string | undefined;
}

interface Subscription {
  readonly topicFilter: string;
  readonly filter: string;
  /** Of its stream; undefined for a plain subscription. */
  readonly shard: number | undefined;
  readonly isRetired: boolean;
}

const OFFSET_DIGITS_MAX = 24;

export class StreamSource {
  readonly connection: ClientConnection;
  readonly #active: Queue['active'];
  readonly #subscriptions: ReadonlyMap<number, Subscription>;

  private constructor(connection: ClientConnection, { active }: Queue, subscriptions: readonly Subscription[]) {
    this.connection = connection;
    this.#active = active;
    this.#subscriptions = new Map(subscriptions.map((one) => [identifierOf(one.topicFilter), one]));
  }

  /** Errors: UNREACHED. */
  static async open(
    { queue, window }: SourceOptions,
    { sink, ...deps }: OwnSessionDeps & { readonly sink: Sink },
  ): Promise<StreamSource> {
    await (sink.connect?.() ?? sink.check?.());
    const active: Subscription[] = [];
    for (const { filter, shard, since, topicFilter: asBefore } of queue.active) {
      const place = shard === undefined ? undefined : await sink.place?.(filter, streamsOf(deps.broker), since);
      const topicFilter =
        place === undefined ? asBefore : replayFrom(startAfter(asBefore, Math.max(place, since ?? 0)), filter);
      active.push({ topicFilter, filter, shard, isRetired: false });
    }
    const connection = await connectToOwnSession({ name: queue.name, window, publishedAt: true }, deps);
    try {
      for (const { topicFilter } of active) await subscribeHere(connection, { topicFilter, isIdentified: true });
      const replaced = queue.active.filter((one) => active.every(({ topicFilter }) => topicFilter !== one.topicFilter));
      if (replaced.length > 0) await connection.unsubscribe(replaced.map(({ topicFilter }) => topicFilter));
    } catch (error) {
      connection.close(errorMessage(error));
      throw error;
    }
    const retired = queue.retired.map(({ replay, ...one }) => ({ ...one, shard: replay?.shard, isRetired: true }));
    return new StreamSource(connection, queue, [...active, ...retired]);
  }

  /** Undefined for another copy of a message: of a former subscription, or of one that has a part of the topics. */
  read(packet: PublishPacket): SourceMessage | undefined {
    const { message, publishedAtMs, place } = takePublishedAt(packet);
    const { subscriptionIdentifiers, ...properties } = message.properties ?? {};
    // Of overlapping filters the oldest counts, because only it has the whole backlog.
    const oldest = this.#active.find(({ filter }) => covers(filter, packet.topicName));
    const filter = oldest?.filter ?? packet.topicName;
    const plain = { message: { ...message, properties }, publishedAtMs, place, filter, offset: undefined };
    if (subscriptionIdentifiers === undefined) return plain; // it was under way before the filter had an identifier
    const source = subscriptionIdentifiers
      .map((identifier) => this.#subscriptions.get(identifier))
      .find((one) => one !== undefined && counts(one, oldest, packet));
    if (source === undefined) return undefined;
    if (source.shard === undefined) return plain;
    const { userProperties = [] } = properties;
    const offset = Number(userProperties.at(-1)?.[1]); // `stream-offset`, which a replay adds to each message
    return {
      ...plain,
      message: { ...message, properties: { ...properties, userProperties: userProperties.slice(0, -1) } },
      filter: source.filter,
      offset,
    };
  }
}

/**
 * An unchanged subscription would resume at its cursor, which is past the offset after a restore. Leading zeros
 * make it another one, with another identifier, so that its predecessor's messages are recognized.
 */
function startAfter(before: string, offset: number): string {
  const [, digits = ''] = /^\$replay\/offset-(\d+)/.exec(before) ?? [];
  const isSame = digits !== '' && Number(digits) === offset && digits.length < OFFSET_DIGITS_MAX;
  return `offset-${String(offset).padStart(isSame ? digits.length + 1 : 0, '0')}`;
}

/** Whether the copy that a subscription brings is the one to pass on. All plain subscriptions bring one together. */
function counts({ filter, shard, isRetired }: Subscription, oldest: QueuedFilter | undefined, { qos }: PublishPacket) {
  if (isRetired) return qos > 0;
  return filter === oldest?.filter || (shard === undefined && oldest?.shard === undefined);
}
