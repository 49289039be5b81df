// Reads messages from the local broker for a sink, with their offsets if the topic is in a stream.
//
// The session and its subscriptions are those of queue/local-session.ts, with two differences:
//
//   - A sink with a checkpoint reads the stream from that checkpoint, regardless of the session's cursor.
//   - Each subscription has an identifier, which shows which subscription delivered a message. A user property would
//     not do, because a publisher could forge it.

import { covers, type PublishPacket } from '@robustmq/mqtt-broker/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { ClientConnection } from '../client/client-connection.js';
import type { FilterSpan, QueuedFilter } from '../contract/queue-metadata-records.js';
import type { Sink } from '../contract/sink-interface.js';
import { stripBrokerProperties } from '../mqtt/user-properties.js';
import { backlogsOf, belongsToOlder } from '../queue/filter-history.js';
import {
  connectLocal,
  identifierOf,
  type LocalBroker,
  type LocalSessionDeps,
  replayFrom,
  streamsOf,
  subscribeLocal,
} from '../queue/local-session.js';
import type { Queue } from '../queue/queue-preparation.js';

export interface SourceOptions {
  readonly queue: Queue;
  /** The maximum number of messages in flight. */
  readonly window: number;
}

/** A message with the properties that the broker added split off. */
export interface SourceMessage {
  readonly message: PublishPacket;
  readonly publishedAtMs: number;
  /** The filter to which the message is attributed. */
  readonly filter: string;
  readonly offset: number | undefined;
  /** The position in the log, which distinguishes identical messages; undefined if the message is not stored. */
  readonly position: string | undefined;
}

interface Subscription {
  readonly topicFilter: string;
  readonly filter: string;
  /** The shard of its stream; undefined for a plain subscription. */
  readonly shard: number | undefined;
  readonly isRetired: boolean;
}

const OFFSET_DIGITS_MAX = 24;

export class LocalBrokerReader {
  readonly connection: ClientConnection;
  readonly #active: Queue['active'];
  readonly #subscriptions: ReadonlyMap<number, Subscription>;
  readonly #history: readonly FilterSpan[];
  readonly #confirmed: readonly FilterSpan[];

  private constructor(
    connection: ClientConnection,
    { active, history = [] }: Queue,
    subscriptions: readonly Subscription[],
    confirmed: readonly FilterSpan[],
  ) {
    this.connection = connection;
    this.#active = active;
    this.#history = history;
    this.#confirmed = confirmed;
    this.#subscriptions = new Map(subscriptions.map((one) => [identifierOf(one.topicFilter), one]));
  }

  /** Errors: UNREACHED. */
  static async open(
    { queue, window }: SourceOptions,
    { sink, ...deps }: LocalSessionDeps & { readonly sink: Sink },
  ): Promise<LocalBrokerReader> {
    await (sink.connect?.() ?? sink.check?.());
    const confirmed = await confirmedHistory(queue, sink, deps.broker);
    const active: Subscription[] = [];
    for (const { filter, shard, since, topicFilter: asBefore } of queue.active) {
      const offset = shard === undefined ? undefined : await sink.resumeOffset?.(filter, streamsOf(deps.broker), since);
      const topicFilter =
        offset === undefined ? asBefore : replayFrom(startAfter(asBefore, Math.max(offset, since ?? 0)), filter);
      active.push({ topicFilter, filter, shard, isRetired: false });
    }
    const connection = await connectLocal({ name: queue.name, window, publishedAt: true }, deps);
    try {
      for (const { topicFilter } of active) await subscribeLocal(connection, { topicFilter, isIdentified: true });
      const replaced = queue.active.filter((one) => active.every(({ topicFilter }) => topicFilter !== one.topicFilter));
      if (replaced.length > 0) await connection.unsubscribe(replaced.map(({ topicFilter }) => topicFilter));
    } catch (error) {
      connection.close(errorMessage(error));
      throw error;
    }
    const retired = queue.retired.map(({ replay, ...one }) => ({ ...one, shard: replay?.shard, isRetired: true }));
    return new LocalBrokerReader(connection, queue, [...active, ...retired], confirmed);
  }

  /** Returns undefined for a duplicate that a former or overlapping subscription delivered. */
  read(packet: PublishPacket): SourceMessage | undefined {
    const { message, publishedAtMs, position } = stripBrokerProperties(packet);
    const { subscriptionIdentifiers, ...properties } = message.properties ?? {};
    // If filters overlap, use the oldest, because only the oldest filter has the whole backlog.
    const oldest = this.#active.find(({ filter }) => covers(filter, packet.topicName));
    const filter = oldest?.filter ?? packet.topicName;
    const plain = { message: { ...message, properties }, publishedAtMs, position, filter, offset: undefined };
    if (subscriptionIdentifiers === undefined) return plain; // sent before the subscription had an identifier
    const source = subscriptionIdentifiers
      .map((identifier) => this.#subscriptions.get(identifier))
      .find((one) => one !== undefined && isForwarded(one, oldest, packet, position));
    if (source === undefined) return undefined;
    if (source.shard === undefined) return plain;
    const { userProperties = [] } = properties;
    const offset = Number(userProperties.at(-1)?.[1]); // `stream-offset`, which a replay adds to each message
    const copy = { filter: source.filter, shard: source.shard, topicName: packet.topicName, offset };
    if (belongsToOlder(source.isRetired ? this.#history : this.#confirmed, copy)) return undefined;
    return {
      ...plain,
      message: { ...message, properties: { ...properties, userProperties: userProperties.slice(0, -1) } },
      filter: source.filter,
      offset,
    };
  }
}

/**
 * Limits each removed filter to the messages that the target has, and to its backlog. A restored database lacks some
 * that the filter once delivered, and the remaining filters must then send them.
 */
async function confirmedHistory(
  { history = [], retired }: Queue,
  sink: Sink,
  broker: LocalBroker,
): Promise<readonly FilterSpan[]> {
  if (sink.resumeOffset === undefined) return history;
  const confirmed: FilterSpan[] = [];
  for (const span of history) {
    const { filter, shard, since, until } = span;
    if (until === undefined) {
      confirmed.push(span);
      continue;
    }
    const hasSameStream = broker.admin.bridges.shardOf(filter) === shard;
    const next = hasSameStream ? await sink.resumeOffset(filter, streamsOf(broker), since) : undefined;
    for (const { cursor, end } of [{ cursor: 0, end: next ?? 0 }, ...backlogsOf(retired, span)])
      confirmed.push({ filter, shard, since: Math.max(since ?? 0, cursor), until: Math.min(until, end) });
  }
  return confirmed;
}

/**
 * Returns the `offset-N` part of a `$replay` filter. If the previous filter has the same offset, subscribing again
 * would resume at the old cursor. After a database restore, that cursor is past the offset. So a leading zero is added
 * to make the filter differ. The new subscription also has a new identifier, so messages from the old one can be
 * recognized.
 */
function startAfter(before: string, offset: number): string {
  const [, digits = ''] = /^\$replay\/offset-(\d+)/.exec(before) ?? [];
  const isSame = digits !== '' && Number(digits) === offset && digits.length < OFFSET_DIGITS_MAX;
  return `offset-${String(offset).padStart(isSame ? digits.length + 1 : 0, '0')}`;
}

/** Whether the copy delivered by this subscription is the one to forward. All plain subscriptions share one copy. */
function isForwarded(
  { filter, shard, isRetired }: Subscription,
  oldest: QueuedFilter | undefined,
  { qos }: PublishPacket,
  position: string | undefined,
) {
  if (isRetired) return qos > 0;
  if (filter === oldest?.filter) return true;
  // A plain filter that is removed and added again keeps its backlog, which may predate the oldest filter.
  return shard === undefined && (oldest?.shard === undefined || predates(position, oldest));
}

/** A message in another shard was stored before the filter's stream existed, so the replay lacks it too. */
function predates(position: string | undefined, { shard, since = 0 }: QueuedFilter): boolean {
  if (position === undefined) return false;
  const [storedIn, offset = since] = position.split('-').map(Number);
  return storedIn !== shard || offset < since;
}
