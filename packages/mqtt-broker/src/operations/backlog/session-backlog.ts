// A session owes the unsent messages of its plain subscriptions, and every message that it has sent and would resend,
// including those of its replays. A clean session keeps no copy of what it has sent.

import { topicMatches } from '../../protocol/topic-filter.js';
import type { Subscription } from '../../sessions/routing/subscription.js';
import { TopicTrie } from '../../sessions/routing/topic-trie.js';
import { rangeAt } from '../../sessions/state/imported-queue.js';
import { type ActiveSubscription, grantedQoS, type Session } from '../../sessions/state/session.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import { containsOffset } from '../../storage/log/offset-ranges.js';
import type { Backlog, BacklogPortion, Droppable, Includes, Owed, Selection } from './backlog.js';
import { portionsAt, selected } from './backlog-portions.js';

export interface SessionBacklogDeps {
  readonly index: SessionIndex;
  readonly shards: Pick<MessageShards, 'streams' | 'trimmed'>;
  /** Returns the offset up to which each shard has been dispatched. */
  readonly ends: () => readonly number[];
}

/** A trie for fewer filters would cost too much memory when a fleet's sessions end together. */
const SCANNED_FILTERS_MAX = 8;
/** An UNSUBSCRIBE copies at most this many remaining subscriptions. If more overlap, the count uses the current ones. */
const COPIED_SUBSCRIPTIONS_MAX = 100;

const isPlain = ({ target: { kind } }: ActiveSubscription): boolean => kind !== 'shared' && kind !== 'replay';

/** Outside the class, so that a snapshot keeps only these arguments alive while it awaits its count. */
const withoutSent =
  (isQueued: Includes, sent: readonly BacklogPortion[]): Includes =>
  (message, at) =>
    !sent.some(({ shard, ranges }) => shard === at.shard && containsOffset(ranges, at.offset)) && isQueued(message, at);

export class SessionBacklog implements Backlog {
  readonly kind = 'session';
  readonly name: string;
  readonly #session: Session;
  readonly #deps: SessionBacklogDeps;

  constructor(session: Session, deps: SessionBacklogDeps) {
    this.name = session.clientId;
    this.#session = session;
    this.#deps = deps;
  }

  lowest(): (number | undefined)[] {
    const { durable, subscriptions } = this.#session;
    const ends = this.#deps.ends();
    const lowest = (durable?.firstUnread() ?? []).map((offset, shard) =>
      offset < (ends[shard] ?? 0) ? Math.max(offset, this.#startOf(subscriptions.values(), shard)) : undefined,
    );
    for (const { at } of durable?.unacknowledged() ?? [])
      if (at !== undefined) lowest[at.shard] = Math.min(lowest[at.shard] ?? at.offset, at.offset);
    return lowest;
  }

  owed(selection: Selection): Owed {
    if (selection.kind === 'subscriptions') return this.#onlyOf(new Set(selection.topicFilters));
    const all = [...this.#session.subscriptions.values()];
    const { portions, unlogged, later } = this.#unsent(all, this.#queuedBy(all));
    const sent = this.#session.durable?.unacknowledged() ?? [];
    const positions = sent.flatMap(({ at }) => at ?? []);
    const retained = sent.flatMap(({ at, message }) => (at ? [] : (message?.topicName ?? '')));
    const owed = {
      portions: [...portionsAt(positions, 'consumer'), ...portions],
      unlogged: [...retained, ...unlogged],
      later,
    };
    return selected(owed, selection);
  }

  drop(selection: Droppable): Owed {
    const owed = this.owed(selection);
    const { delivery, durable } = this.#session;
    if (selection.kind === 'below') durable?.dropBelow(selection.offsets);
    else if (durable === undefined) delivery.leave();
    else durable.dropAll();
    return owed;
  }

  /**
   * The sent QoS 1 messages that another process would not read again, unless a replay does. `among` selects entries of
   * a session that stays here, which needs no copy of its subscriptions.
   */
  unsubscribedInflight(among?: ReadonlySet<unknown>): Owed {
    const session = this.#session;
    const isQueued: Includes = among
      ? (message, at) => this.#queuedBy([...session.matching(message.topicName)])(message, at)
      : this.#queuedBy([...session.subscriptions.values()]);
    const entries = session.durable?.unacknowledged().filter((entry) => among?.has(entry) ?? true) ?? [];
    const sent = entries.flatMap(({ qos, at }) => (qos === 1 && at ? at : []));
    const includes: Includes = (message, at) => !isQueued(message, at);
    return { portions: portionsAt(sent, 'consumer').map((portion) => ({ ...portion, includes })), unlogged: [] };
  }

  #onlyOf(topicFilters: ReadonlySet<string>): Owed {
    const session = this.#session;
    const ended = [...topicFilters].flatMap((topicFilter) => session.subscriptions.get(topicFilter) ?? []);
    const isKept = ({ record }: ActiveSubscription) => !topicFilters.has(record.topicFilter);
    const keptFor = (topic: string) => [...session.matching(topic)].filter(isKept);
    const filters = ended.map(({ target }) => target.filter);
    const overlapping = session.overlapping(filters, ended.length + COPIED_SUBSCRIPTIONS_MAX);
    const wasQueued = this.#queuedBy(ended);
    const staysQueued: Includes = overlapping
      ? this.#queuedBy([...overlapping].filter(isKept))
      : (message, at) => this.#queuedBy(keptFor(message.topicName))(message, at);
    const owed = this.#unsent(ended, (message, at) => wasQueued(message, at) && !staysQueued(message, at));
    const isOnlyInEnded = (topic: string) => {
      const matching = [...session.matching(topic)];
      return matching.length > 0 && !matching.some(isKept);
    };
    // The client may subscribe again before the undispatched messages are counted.
    const isLost: Includes = (message, at) =>
      owed.later?.includes?.(message, at) === true && !session.grantFor(message, at, this.#deps.index)?.qos;
    return {
      portions: owed.portions,
      unlogged: owed.unlogged.filter(isOnlyInEnded),
      later: owed.later && { ...owed.later, includes: isLost },
    };
  }

  #unsent(subscriptions: readonly ActiveSubscription[], isQueued: Includes): Owed {
    const { delivery, durable, imported } = this.#session;
    const { inMemory, unread } = delivery.contents();
    const own = durable?.unacknowledged().filter(({ kind }) => kind === 'subscription') ?? [];
    const positions: StoredAt[] = [];
    for (const { at } of [...own, ...(durable?.qos2Snapshot() ?? [])]) if (at !== undefined) positions.push(at);
    const sent = portionsAt(positions, 'consumer');
    const filters = imported ? undefined : subscriptions.filter(isPlain).map(({ target }) => target.filter);
    const includes = withoutSent(isQueued, sent);
    const portions = [...unread].flatMap(([shard, offsets]): BacklogPortion[] => {
      const ranges = [...offsets.valuesFrom(this.#startOf(subscriptions, shard))];
      return ranges.length > 0 ? [{ shard, ranges, filters, includes, copy: 'log' }] : [];
    });
    const unlogged = Array.from(
      { length: inMemory.length },
      (_, index) => inMemory.at(index)?.message?.topicName ?? '',
    );
    return { portions, unlogged, later: durable && filters?.length !== 0 ? { filters, includes } : undefined };
  }

  /** Unread ranges outlive their subscriptions, and those of a restored session cover all streams. */
  #startOf(subscriptions: Iterable<ActiveSubscription>, shard: number): number {
    const { streams, trimmed } = this.#deps.shards;
    let start = shard === 0 && this.#session.imported ? 0 : Number.POSITIVE_INFINITY;
    for (const one of subscriptions) {
      if (start === 0) break;
      if (!isPlain(one) || !(trimmed.has(shard) || streams.mayHold(shard, [one.target.filter]))) continue;
      start = Math.min(start, one.record.since.get(shard) ?? 0);
      for (const { since, until } of one.record.earlier ?? [])
        if (until.has(shard)) start = Math.min(start, since.get(shard) ?? 0);
    }
    return start;
  }

  /** Unlike Session.grantFor(), the result does not follow later changes of the session. */
  #queuedBy(subscriptions: readonly ActiveSubscription[]): Includes {
    const { imported } = this.#session;
    const plain = subscriptions.filter(isPlain).flatMap(({ target: { filter } }) => {
      const subscription = this.#deps.index.subscribersOf(filter)?.of(this.#session);
      return subscription === undefined ? [] : { filter, subscription };
    });
    let trie: TopicTrie<Subscription<Session>> | undefined; // many snapshots are never read
    return (message, at) => {
      const { topicName, qos } = message;
      if (imported && at.shard === 0 && at.offset < imported.end) return rangeAt(imported, at.offset) !== undefined;
      if (qos === 0) return false;
      if (trie === undefined && plain.length > SCANNED_FILTERS_MAX) {
        trie = new TopicTrie();
        for (const { filter, subscription } of plain) trie.set(filter, subscription);
      }
      const found: Subscription<Session>[] = [];
      if (trie !== undefined) trie.collect(topicName, found);
      else for (const { filter, subscription } of plain) if (topicMatches(filter, topicName)) found.push(subscription);
      return found.some((subscription) => (grantedQoS(subscription, message, at) ?? 0) > 0);
    };
  }
}
