// Indexes all subscriptions on this node, to find the receivers of a topic.
//
//   - A session appears once in a result, however many of its filters match, with the highest QoS [MQTT-3.3.4-2] and
//     all subscription identifiers [MQTT-3.3.4-4].
//   - Shared subscriptions are separate. A result lists the groups by filter, and each group picks a member.
//   - Results are cached by topic name. A result stays the same object until a subscription that could match the topic
//     changes, so callers may attach data to it (`attachment`).
//   - The cache is bounded (match-cache.ts). An eviction costs only another match.
//
// Invalidation: a change to a filter without wildcards drops the result of that one topic. A change to a wildcard
// filter increments one of three generation counters. `a/b/#` increments the counter for its first two levels, `a/+/c`
// the counter for its first level, and `+/b` the global counter. A result stores the sum of the three counters for its
// topic. Counters only increase, so an equal sum means that none has changed. A stale result still refers to its
// sessions, so the cache is swept as wildcard filters change.

import { assert } from '@robustmq/stdx/assert';
import { hash32 } from '@robustmq/stdx/hash32';
import { endOfLevel, hasWildcard } from '../../protocol/topic-filter.js';
import { ConnectedSubscriberFlags } from './connected-subscriber-flags.js';
import { FilterGroups } from './filter-groups.js';
import { FilterSubscribers } from './filter-subscribers.js';
import { MatchCache } from './match-cache.js';
import { mergeReceivers, type Receiver } from './matched-subscriber.js';
import type { ShareMember, ShareStrategy } from './share-strategy.js';
import { SharedGroup, type SharedSubscription } from './shared-group.js';
import { NO_SLOT, type Subscriber, type Subscription } from './subscription.js';
import { TopicTrie } from './topic-trie.js';

export type { Receiver } from './matched-subscriber.js';
export type { Subscription } from './subscription.js';

export class MatchResult<Session extends Subscriber, Member extends ShareMember = Session> {
  readonly topicName: string;
  /** The non-shared subscribers of each matching filter. */
  readonly subscribers: readonly FilterSubscribers<Session>[];
  /** The share groups of each matching filter. */
  readonly shared: readonly FilterGroups<Member>[];
  /** Caller-owned data, dropped with the result. */
  attachment: unknown = undefined;
  /** @internal The result's cache weight, in receivers. */
  readonly weight: number;
  /** @internal The sum of the generation counters at match time, and the slots of the two prefix counters. */
  readonly stamp: MatchStamp;
  readonly #presence: ConnectedSubscriberFlags;
  #receivers: readonly Receiver<Session>[] | undefined;
  /** The value of `ConnectedSubscriberFlags.changes` when `#receivers` was built. */
  #asOf = 0;

  constructor(topicName: string, found: Found<Session, Member>, stamp: MatchStamp) {
    this.topicName = topicName;
    this.subscribers = found.subscribers;
    this.shared = found.shared;
    this.#presence = found.presence;
    this.weight = RESULT_WEIGHT + NAME_WEIGHT * (topicName.length >> 6) + found.shared.length;
    for (const { size } of found.subscribers) {
      assert(size > 0, 'an indexed filter must have a subscriber');
      this.weight += size;
    }
    this.stamp = stamp;
  }

  get isEmpty(): boolean {
    return this.subscribers.length === 0 && this.shared.length === 0;
  }

  /** All matching share groups. The list is built on each call, and includes the parked ones. */
  get groups(): readonly SharedGroup<Member>[] {
    return this.shared.flatMap((groups) => groups.all());
  }

  /**
   * The distinct receivers. Filters with many subscribers contribute only locally connected ones. The list is cached
   * until presence changes.
   */
  get receivers(): readonly Receiver<Session>[] {
    const { changes } = this.#presence;
    if (this.#receivers === undefined || this.#asOf !== changes) {
      this.#receivers = receiversOf(this.subscribers, this.#presence);
      this.#asOf = changes;
    }
    return this.#receivers;
  }

  /** Whether a non-shared subscription requires QoS 1 and 2 messages to be stored. */
  get isStored(): boolean {
    for (const { storedCount } of this.subscribers) if (storedCount > 0) return true;
    return false;
  }
}

interface Found<Session extends Subscriber, Member extends ShareMember> {
  readonly subscribers: readonly FilterSubscribers<Session>[];
  readonly shared: readonly FilterGroups<Member>[];
  readonly presence: ConnectedSubscriberFlags;
}

interface MatchStamp {
  sum: number;
  readonly oneLevel: number;
  readonly twoLevels: number;
}

export interface SubscriptionIndexOptions {
  /**
   * Capacity of the match cache. Each result counts as its receivers plus sixteen. Default: 1,048,576, which takes at
   * most a few tens of megabytes and covers the hot topics of one node.
   */
  readonly cachedReceiversMax?: number;
  /** Returns the load-balancing strategy for a new share group. */
  readonly strategyFor: (group: string, filter: string) => ShareStrategy;
}

const GENERATIONS = 1024;
/** The results that a sweep visits for each change, which keeps its amortized cost constant. */
const SWEPT_PER_CHANGE = 64;
/** The fixed weight of a result, in receivers. A result takes about 250 bytes, and a receiver 16. */
const RESULT_WEIGHT = 16;
/** The weight of every 64 characters of a topic name, which the cache keeps alive. */
const NAME_WEIGHT = 4;
const NO_GROUPS: readonly never[] = [];
const NO_SUBSCRIBERS: readonly never[] = [];

/** The subscriptions of one broker, by filter. `Member` is the type of share group members. */
export class SubscriptionIndex<Session extends Subscriber, Member extends ShareMember = Session> {
  readonly #plain = new TopicTrie<FilterSubscribers<Session>>();
  readonly #shared = new TopicTrie<FilterGroups<Member>>();
  readonly #strategyFor: SubscriptionIndexOptions['strategyFor'];
  readonly #cache: MatchCache<MatchResult<Session, Member>>;
  #generation = 0;
  #changesSinceSweep = 0;
  readonly #oneLevel = new Float64Array(GENERATIONS);
  readonly #twoLevels = new Float64Array(GENERATIONS);
  #subscriptions = 0;
  /** The groups of each member. */
  readonly #groupsOf = new Map<Member, Set<SharedGroup<Member>>>();
  /** Number of shared subscriptions. */
  sharedSize = 0;
  readonly #presence = new ConnectedSubscriberFlags();
  // Reused by every match.
  readonly #foundShared: FilterGroups<Member>[] = [];

  constructor(options: SubscriptionIndexOptions) {
    this.#strategyFor = options.strategyFor;
    this.#cache = new MatchCache(options.cachedReceiversMax ?? 1_048_576);
  }

  /** Number of subscriptions, shared and non-shared. */
  get size(): number {
    return this.#subscriptions;
  }

  get cachedTopics(): number {
    return this.#cache.size;
  }

  /** Adds a subscription, or replaces the session's existing subscription to the same filter [MQTT-3.8.4-3]. */
  add(filter: string, subscription: Subscription<Session>): 'added' | 'replaced' {
    const { session } = subscription;
    if (session.slot === NO_SLOT) {
      session.slot = this.#presence.allocate();
      this.#presence.set(session.slot, session.isLocal);
    }
    const subscribers = this.#plain.get(filter);
    if (subscribers === undefined) this.#plain.set(filter, new FilterSubscribers(subscription));
    const outcome = subscribers?.set(subscription) ?? 'added';
    if (outcome === 'added') this.#subscriptions++;
    this.#invalidate(filter);
    return outcome;
  }

  remove(filter: string, session: Session): boolean {
    const subscribers = this.#plain.get(filter);
    if (subscribers === undefined || !subscribers.delete(session)) return false;
    if (subscribers.size === 0) this.#plain.delete(filter);
    this.#subscriptions--;
    assert(this.#subscriptions >= this.sharedSize, 'the plain subscription count must not be negative');
    this.#invalidate(filter);
    return true;
  }

  /** Records whether the session's client is connected to this broker. */
  recordLink({ slot: seat, isLocal }: Session): void {
    if (seat !== NO_SLOT) this.#presence.set(seat, isLocal);
  }

  /** Frees the presence slot of a session that has no subscriptions left. */
  dismiss(session: Session): void {
    if (session.slot === NO_SLOT) return;
    this.#presence.release(session.slot);
    session.slot = NO_SLOT;
  }

  /** Invalidates the cached receiver lists after a receiver has changed. */
  forgetReceivers(): void {
    this.#presence.changes++;
  }

  addShared(
    name: { readonly group: string; readonly filter: string },
    subscription: SharedSubscription<Member>,
  ): 'added' | 'replaced' {
    const groups = this.#shared.get(name.filter) ?? new FilterGroups<Member>(name.filter);
    if (groups.size === 0) this.#shared.set(name.filter, groups);
    const group =
      groups.get(name.group) ?? groups.add(new SharedGroup(name, this.#strategyFor(name.group, name.filter)));
    groups.unpark(group); // the member may be connected
    const outcome = group.set(subscription);
    if (outcome === 'added') {
      this.#subscriptions++;
      this.sharedSize++;
      const { session } = subscription;
      const own = this.#groupsOf.get(session);
      if (own === undefined) this.#groupsOf.set(session, new Set([group]));
      else own.add(group);
      assert(this.sharedSize <= this.#subscriptions, 'shared subscriptions must not exceed the total');
    }
    this.#invalidate(name.filter);
    return outcome;
  }

  /** Returns the non-shared subscribers of exactly this filter. */
  subscribersOf(filter: string): FilterSubscribers<Session> | undefined {
    return this.#plain.get(filter);
  }

  /** Returns the non-shared subscribers of each filter that matches the topic. */
  filtersOf(topicName: string): readonly FilterSubscribers<Session>[] {
    const found: FilterSubscribers<Session>[] = [];
    this.#plain.collect(topicName, found);
    return found;
  }

  /** Returns the group, or undefined if it has no members. */
  groupOf(name: { readonly group: string; readonly filter: string }): SharedGroup<Member> | undefined {
    return this.#shared.get(name.filter)?.get(name.group);
  }

  /** Returns the share groups of exactly this filter. */
  groupsWith(filter: string): FilterGroups<Member> | undefined {
    return this.#shared.get(filter);
  }

  /** Returns the share groups to which the member belongs. */
  groupsOf(member: Member): ReadonlySet<SharedGroup<Member>> | undefined {
    return this.#groupsOf.get(member);
  }

  sharedGroups(): Set<SharedGroup<Member>> {
    return new Set([...this.#groupsOf.values()].flatMap((groups) => [...groups]));
  }

  removeShared(name: { readonly group: string; readonly filter: string }, member: Member): boolean {
    const groups = this.#shared.get(name.filter);
    const group = groups?.get(name.group);
    if (groups === undefined || group === undefined || !group.remove(member)) return false;
    const own = this.#groupsOf.get(member);
    assert(own?.delete(group) === true, 'a member must be indexed under its group');
    if (own.size === 0) this.#groupsOf.delete(member);
    if (group.members.length === 0) groups.delete(group);
    if (groups.size === 0) this.#shared.delete(name.filter);
    this.#subscriptions--;
    this.sharedSize--;
    assert(
      this.sharedSize >= 0 && this.sharedSize <= this.#subscriptions,
      'shared subscriptions must not exceed the total',
    );
    this.#invalidate(name.filter);
    return true;
  }

  /** Invalidates the cached results for this filter's topics. Called when the subscriptions of peer brokers change. */
  forgetMatches(filter: string): void {
    this.#invalidate(filter);
  }

  /**
   * Returns the match result for a topic, usually from the cache. It is valid only in the current event-loop iteration,
   * so call again for each message.
   */
  match(topicName: string): MatchResult<Session, Member> {
    const cached = this.#cache.get(topicName);
    if (cached !== undefined && cached.stamp.sum === this.#sum(cached.stamp)) return cached;
    const result = this.#find(topicName);
    this.#cache.set(topicName, result);
    return result;
  }

  /** Returns the share groups of each filter that matches the topic, without using the cache. */
  sharedFiltersOf(topicName: string): readonly FilterGroups<Member>[] {
    assert(this.#foundShared.length === 0, 'matching must not be reentrant');
    this.#shared.collect(topicName, this.#foundShared);
    return this.#foundShared.length === 0 ? NO_GROUPS : this.#foundShared.splice(0);
  }

  #find(topicName: string): MatchResult<Session, Member> {
    const subscribers = this.filtersOf(topicName);
    const shared = this.sharedFiltersOf(topicName);
    return new MatchResult(topicName, { subscribers, shared, presence: this.#presence }, this.#stamp(topicName));
  }

  #invalidate(filter: string): void {
    if (!hasWildcard(filter)) {
      this.#cache.delete(filter);
      return;
    }
    this.#bumpGeneration(filter);
    if (++this.#changesSinceSweep * SWEPT_PER_CHANGE < this.#cache.size) return;
    this.#changesSinceSweep = 0;
    this.#cache.deleteWhere(({ stamp }) => stamp.sum !== this.#sum(stamp));
  }

  #bumpGeneration(filter: string): void {
    const first = endOfLevel(filter, 0);
    if (hasWildcard(filter.slice(0, first))) {
      this.#generation++;
      return;
    }
    const second = first === filter.length ? first : endOfLevel(filter, first + 1);
    if (hasWildcard(filter.slice(0, second))) bump(this.#oneLevel, slot(filter, first));
    else bump(this.#twoLevels, slot(filter, second));
  }

  #stamp(topicName: string): MatchStamp {
    const first = endOfLevel(topicName, 0);
    const second = first === topicName.length ? first : endOfLevel(topicName, first + 1);
    const stamp = { sum: 0, oneLevel: slot(topicName, first), twoLevels: slot(topicName, second) };
    stamp.sum = this.#sum(stamp);
    return stamp;
  }

  #sum(slots: MatchStamp): number {
    return this.#generation + (this.#oneLevel[slots.oneLevel] ?? 0) + (this.#twoLevels[slots.twoLevels] ?? 0);
  }
}

/**
 * Returns the merged receivers. If only one filter matches, its own list is reused, so a large fan-out allocates
 * nothing.
 */
function receiversOf<Session extends Subscriber>(
  found: readonly FilterSubscribers<Session>[],
  presence: ConnectedSubscriberFlags,
): readonly Receiver<Session>[] {
  const [first] = found;
  if (first === undefined) return NO_SUBSCRIBERS;
  if (found.length === 1) return first.receivers(presence);
  return mergeReceivers(found.map((subscribers) => subscribers.receivers(presence)));
}

function bump(generations: Float64Array, at: number): void {
  generations[at] = (generations[at] ?? 0) + 1;
}

/** Hashes the first `length` characters to a counter slot. A collision only causes extra invalidations. */
function slot(text: string, length: number): number {
  assert(length <= text.length, 'a level must end within its topic');
  return hash32(text, length) % GENERATIONS;
}
