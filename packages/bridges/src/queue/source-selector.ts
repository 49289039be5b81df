// Gives each message one source, for every kind of bridge. Several subscriptions may deliver a copy of it:
//
//   - A replay precedes a plain subscription, because it also has QoS 0 messages and offsets. The broker omits most
//     plain copies (queue-sources.ts), but not those that were queued before the replay began.
//   - Among replays, the oldest forwards it (filter-history.ts).
//
// A subscription identifier shows which subscription has delivered a copy. A user property would not do, because a
// publisher could forge it. A copy without one is from a plain subscription.

import { covers, type PublishPacket, type UserProperty } from '@robustmq/mqtt-broker/client/internal';
import { withUserProperties } from '../contract/copy-properties.js';
import type { FilterSpan, QueuedFilter } from '../contract/queue-metadata-records.js';
import { belongsToOlder } from './filter-history.js';
import { identifierOf } from './local-session.js';
import type { Queue } from './queue-preparation.js';
import { isReplay } from './queue-sources.js';

/** The user property that a replay adds to each message. */
const STREAM_OFFSET = 'stream-offset';

export interface Selected {
  /** The message without its subscription identifiers, and without the offset that its replay has added. */
  readonly packet: PublishPacket;
  /** The replay's filter, and the message's offset in its stream. */
  readonly filter?: string;
  readonly offset?: number;
}

interface Subscription extends QueuedFilter {
  readonly isRetired: boolean;
}

export class SourceSelector {
  readonly #queue: Queue;
  readonly #confirmed: readonly FilterSpan[];
  /** Oldest first. */
  readonly #replays: readonly QueuedFilter[];
  /** By identifier, which is a hash. */
  readonly #subscriptions = new Map<number, Subscription[]>();

  /** `confirmed` is the part of the queue's history that the target is known to have. */
  constructor(queue: Queue, confirmed = queue.history ?? []) {
    this.#queue = queue;
    this.#confirmed = confirmed;
    this.#replays = queue.active.filter(isReplay);
    const active = queue.active.map((one) => ({ ...one, isRetired: false }));
    const retired = queue.retired.map(({ replay, ...one }) => ({ ...one, shard: replay?.shard, isRetired: true }));
    for (const { topicFilter, filter, shard, isRetired } of [...active, ...retired]) {
      const identifier = identifierOf(topicFilter);
      const others = this.#subscriptions.get(identifier) ?? [];
      this.#subscriptions.set(identifier, [...others, { filter, shard, isRetired }]);
    }
  }

  /**
   * Returns undefined for a copy that another subscription forwards, or that no route has asked for. Without its log
   * `position`, a plain copy at QoS 1 is always forwarded.
   */
  select(packet: PublishPacket, position?: string): Selected | undefined {
    const { topicName, properties: given } = packet;
    if (given?.subscriptionIdentifiers === undefined)
      return this.#isPlainSource(packet, position) ? { packet } : undefined;
    const { subscriptionIdentifiers, userProperties: all = [] } = given;
    const source = this.#subscriptionOf(subscriptionIdentifiers, topicName);
    if (source === undefined) return undefined; // a replay that another one has replaced
    const { filter, shard, isRetired } = source;
    if (shard === undefined) {
      const isBacklog = isRetired && packet.qos > 0;
      return isBacklog || this.#isPlainSource(packet, position) ? { packet: cleaned(packet, all) } : undefined;
    }
    if (!isRetired && filter !== this.#oldestReplayOf(topicName)?.filter) return undefined;
    const index = all.findLastIndex(([name]) => name === STREAM_OFFSET);
    const offset = Number(all[index]?.[1]);
    const history = isRetired ? (this.#queue.history ?? []) : this.#confirmed;
    if (belongsToOlder(history, { filter, shard, topicName, offset })) return undefined;
    const others = all.filter((_, other) => other !== index);
    return { packet: cleaned(packet, others), filter, offset };
  }

  /** All plain subscriptions share one copy. A retired one is preferred, because its backlog has no other source. */
  #subscriptionOf(identifiers: readonly number[], topicName: string): Subscription | undefined {
    let found: Subscription | undefined;
    for (const identifier of identifiers) {
      const all = this.#subscriptions.get(identifier) ?? [];
      const one = all.length === 1 ? all[0] : all.find(({ filter }) => covers(filter, topicName));
      if (found === undefined || one?.isRetired) found = one;
    }
    return found;
  }

  #oldestReplayOf(topicName: string): QueuedFilter | undefined {
    return this.#replays.find(({ filter }) => covers(filter, topicName));
  }

  #isPlainSource({ topicName, qos }: PublishPacket, position: string | undefined): boolean {
    const { active, retired } = this.#queue;
    const replay = this.#oldestReplayOf(topicName);
    if (qos > 0) return replay === undefined || !isReadBy(replay, position);
    // A retired subscription still matches new messages at QoS 0.
    return replay === undefined && (retired.length === 0 || active.some(({ filter }) => covers(filter, topicName)));
  }
}

const cleaned = (packet: PublishPacket, userProperties: readonly UserProperty[]): PublishPacket => ({
  ...packet,
  properties: withUserProperties(packet.properties, userProperties, 'subscriptionIdentifiers'),
});

/** A replay lacks the messages from before its filter or its stream existed, and the retained messages of a SUBSCRIBE. */
function isReadBy({ shard, since = 0 }: QueuedFilter, position: string | undefined): boolean {
  const [storedIn, offset = -1] = position?.split('-').map(Number) ?? [];
  return storedIn === shard && offset >= since;
}
