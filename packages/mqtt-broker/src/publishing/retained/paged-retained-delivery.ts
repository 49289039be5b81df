// Delivers retained messages to new subscriptions.
//
// A wildcard may match a hundred thousand messages. They are sent in pages, at the rate that the client's send window
// and socket allow.
//
//   - A page that had to wait is checked again before it is sent. If a message was replaced meanwhile, the subscriber
//     has received the new one live and must not receive the older one afterwards. A blocked client may have missed the
//     live message, so it gets the topic's current message.
//   - A message whose replacement is being stored is deferred, because the subscriber may already have the replacement.
//     It is sent if the replacement fails.
//   - While live messages wait for the read (held-messages.ts), the subscriber has no replacement yet. It gets the
//     topic's oldest known value since the SUBSCRIBE, so that no topic is missing and no value goes back.
//   - If a live message without the RETAIN flag stops waiting, its topic is sent ahead of it, and the read skips it.
//   - A session has at most one read in progress per filter, so the number of reads is bounded by its subscriptions.
//     If the client subscribes again, the read is finished and then repeated. A restart might never reach its end.
//   - A session's reads run in order, except that those at QoS 0 pass one that is blocked.
//   - All reads share one budget per event-loop iteration, which limits messages, bytes, visited nodes and time.
//     Sessions are served round-robin.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { expiryNow, OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { SubscriptionGrant } from '../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../sessions/delivery/delivery-stats.js';
import { lowerQoS } from '../../sessions/delivery/effective-qos.js';
import { sendPublish } from '../../sessions/delivery/send-publish.js';
import type { ActiveSubscription, Session } from '../../sessions/state/session.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import type { RetainedStore } from './retained-store.js';
import type { RetainedMatch } from './retained-trie.js';
import type { SessionOrders } from './session-orders.js';
import type { WaitingFor } from './waiting-reads.js';

/** Trie nodes visited per event-loop iteration, whether they match or not. Takes about a millisecond. */
const VISITS_PER_ITERATION = 8192;

/** Nodes visited between two clock checks. */
const VISITS_PER_CLOCK_CHECK = 512;
assert(VISITS_PER_CLOCK_CHECK < VISITS_PER_ITERATION, 'the clock must be checked within an iteration');

/** Message bytes written to write buffers per event-loop iteration. One message may exceed the limit. */
const BYTES_PER_ITERATION = 1024 * 1024;

/** Time limit per event-loop iteration. Needed because code that is not yet optimized runs thirty times slower. */
const ITERATION_MS = 2;

/** Messages sent to one session before the next session is served. */
const PAGE_MESSAGES = 64;

/** What a read may add to a socket that other messages have filled since it had room. They would otherwise starve it. */
const TURN_BYTES = 16 * 1024;

/** The memory in which a read records the topics that were sent ahead. Further topics are sent in their turn. */
const AHEAD = { bytesMax: 1024 * 1024, entryBytes: 64 } as const;

interface SentAhead {
  /** Identifies the connection, with which the messages may have been lost. */
  readonly epoch: number;
  /** For each topic, the time up to which its retained values are outdated. */
  readonly topics: Map<string, number>;
  bytes: number;
}

/** Messages sent because of a new subscription have RETAIN set. [MQTT-3.3.1-8] */
const termsOf = ({ record: { qos, identifier } }: ActiveSubscription): SubscriptionGrant => ({
  qos,
  retainAsPublished: true,
  subscriptionIdentifiers: identifier === undefined ? undefined : [identifier],
});

/**
 * Whether No Local applies to a message. A bridge is no exception, although it may have lost its own values: it may
 * instead have newer ones that its full queue has dropped, and nothing tells the two apart.
 */
const isOwn = ({ clientId }: Session, { record }: ActiveSubscription, message: Pick<StoredMessage, 'publisherId'>) =>
  record.noLocal && message.publisherId === clientId;

/** The remaining budget of this event-loop iteration. */
interface Budget {
  messages: number;
  bytes: number;
  visits: number;
  readonly endsAtMs: number;
}

interface Reading {
  /** The topic filter without a prefix such as `$share/`. */
  readonly topicFilter: string;
  readonly subscription: ActiveSubscription;
  /** A later subscription to the filter, whose read follows this one. */
  next: ActiveSubscription | undefined;
  /** Set from a reconnect until the messages that were queued meanwhile are sent. */
  isPaused: boolean;
  readonly match: RetainedMatch<Buffer>;
  /** The current page of matches. `at` is the index of the next message to send. */
  page: readonly Buffer[];
  at: number;
  /** `later`: all remaining messages are being replaced. */
  rest: 'more' | 'done' | 'later';
  /** Matches that were deferred because a newer message was replacing them. */
  replaced: Buffer[];
  /** Whether the page was read in an earlier event-loop iteration. */
  waited: boolean;
  /** `missing`: the client was blocked or offline for a while. */
  room: 'there' | 'missing';
  /** Whether the message at which it was last blocked needs a place in the send window. */
  needsQuota: boolean;
}

/** The reads of one session, by topic filter. */
class Readings {
  readonly #ready = new Map<string, Reading>();
  /** The ready ones whose subscriptions have QoS 0. */
  readonly #atQoS0 = new Map<string, Reading>();
  /** Those that are paused, or whose `rest` is `later`. */
  readonly #deferred = new Map<string, Reading>();
  /** A new iterator would have to skip all deleted entries again. */
  readonly #filters = this.#ready.keys();
  #firstFilter = '';
  /** Whether the socket has had room since the last page. */
  hadRoom = false;

  get isEmpty(): boolean {
    return this.#ready.size + this.#deferred.size === 0;
  }

  /** The oldest read that can continue. */
  get first(): Reading | undefined {
    if (this.#ready.size > 0 && !this.#ready.has(this.#firstFilter))
      this.#firstFilter = this.#filters.next().value ?? '';
    return this.#ready.get(this.#firstFilter);
  }

  get firstAtQoS0(): Reading | undefined {
    return this.#atQoS0.values().next().value;
  }

  all(): Reading[] {
    return [...this.#ready.values(), ...this.#deferred.values()];
  }

  get(topicFilter: string): Reading | undefined {
    return this.#ready.get(topicFilter) ?? this.#deferred.get(topicFilter);
  }

  isDeferred(reading: Reading): boolean {
    return this.#deferred.get(reading.topicFilter) === reading;
  }

  /** Must be called again when `rest` changes to or from `later`, or `isPaused` changes. */
  set(reading: Reading): void {
    const { topicFilter, subscription, rest, isPaused } = reading;
    const isReady = rest !== 'later' && !isPaused;
    this.delete(topicFilter);
    (isReady ? this.#ready : this.#deferred).set(topicFilter, reading);
    if (isReady && subscription.record.qos === 0) this.#atQoS0.set(topicFilter, reading);
  }

  delete(topicFilter: string): void {
    this.#ready.delete(topicFilter);
    this.#atQoS0.delete(topicFilter);
    if (this.#firstFilter === topicFilter) this.#firstFilter = ''; // a repeated read waits behind the others
    this.#deferred.delete(topicFilter);
  }
}

export interface PagedRetainedDeliveryDeps {
  readonly retained: RetainedStore;
  readonly stats: DeliveryStats;
  readonly orders: SessionOrders;
  readonly clock: Clock;
  readonly options: { readonly retainedPageMessages: number };
  /** Called when all retained messages for a subscription were sent. */
  readonly onComplete: (session: Session, subscription: ActiveSubscription) => void;
}

export class PagedRetainedDelivery {
  readonly #deps: PagedRetainedDeliveryDeps;
  readonly #readings = new Map<Session, Readings>();
  /** Sessions that are ready for their next page, in FIFO order. */
  readonly #due = new Set<Session>();
  readonly #ahead = new WeakMap<ActiveSubscription, SentAhead>();
  #turns: 'none' | 'coming' = 'none';
  /** What is left of TURN_BYTES for the current page. */
  #turnBytes = 0;

  constructor(deps: PagedRetainedDeliveryDeps) {
    assert(deps.options.retainedPageMessages > 0, 'the page size must be positive');
    this.#deps = deps;
  }

  /** Starts sending the retained messages that match the subscription. SUBACK must already be in the write buffer. */
  begin(session: Session, subscription: ActiveSubscription): void {
    const readings = this.#readings.get(session) ?? new Readings();
    const unfinished = readings.get(subscription.target.filter);
    this.#readings.set(session, readings);
    if (unfinished === undefined || unfinished.rest === 'later') readings.set(this.#newReading(subscription));
    else if (unfinished.isPaused) {
      unfinished.isPaused = false;
      if (subscription !== unfinished.subscription) unfinished.next = subscription;
      readings.set(unfinished);
    } else unfinished.next = subscription;
    this.resume(session);
  }

  #newReading(subscription: ActiveSubscription): Reading {
    const { filter: topicFilter } = subscription.target;
    return {
      topicFilter,
      subscription,
      next: undefined,
      isPaused: false,
      match: this.#deps.retained.match(topicFilter),
      page: [],
      at: 0,
      rest: 'more',
      replaced: [],
      waited: false,
      room: 'there',
      needsQuota: subscription.record.qos > 0,
    };
  }

  /** Returns the subscriptions of the session's reads, which continue when they are passed to begin(). */
  pause(session: Session): ActiveSubscription[] {
    const readings = this.#readings.get(session);
    const paused = readings?.all() ?? [];
    for (const reading of paused) {
      reading.isPaused = true;
      readings?.set(reading);
    }
    return paused.map(({ subscription }) => subscription);
  }

  /** Sends the retained message of a live message's topic now, if an unfinished read could send it afterwards. */
  sendAhead(session: Session, live: OutgoingMessage, waitingFor: WaitingFor): void {
    for (const subscription of this.#unfinishedFor(session, live.topicName, waitingFor))
      if (live.retain) this.#ahead.get(subscription)?.topics.delete(live.topicName);
      else this.#sendAheadFor(session, subscription, live);
  }

  /** Keeps the unfinished reads from repeating a retained message that the client has just been sent. */
  skip(session: Session, { topicName, publishedAtMs }: OutgoingMessage, waitingFor: WaitingFor): void {
    for (const subscription of this.#unfinishedFor(session, topicName, waitingFor))
      this.#markSentAhead(session, subscription, topicName, publishedAtMs);
  }

  #unfinishedFor(session: Session, topicName: string, waitingFor: WaitingFor): ActiveSubscription[] {
    const readings = this.#readings.get(session);
    return [...session.matching(topicName)].flatMap(({ target: { filter } }) => {
      const reading = readings?.get(filter);
      const running = reading?.rest === 'later' ? undefined : reading?.subscription;
      return [running, reading?.next, ...waitingFor(filter)].filter((one) => one !== undefined);
    });
  }

  /** Returns false if the topic is marked already, or there is no memory for it. */
  #markSentAhead(session: Session, subscription: ActiveSubscription, topicName: string, outdatedMs: number): boolean {
    const ahead = this.#sentAhead(session, subscription) ?? { epoch: session.epoch, topics: new Map(), bytes: 0 };
    if (ahead.topics.has(topicName) || ahead.bytes >= AHEAD.bytesMax) return false;
    this.#ahead.set(subscription, ahead);
    ahead.topics.set(topicName, outdatedMs);
    ahead.bytes += topicName.length + AHEAD.entryBytes;
    return true;
  }

  #sendAheadFor(
    session: Session,
    subscription: ActiveSubscription,
    { topicName, publishedAtMs }: OutgoingMessage,
  ): void {
    const { retained, clock, stats } = this.#deps;
    const { openPort: port } = session;
    const stored = retained.get(topicName);
    const isReplaced = retained.isBeingReplaced(topicName);
    if (port?.isLeaving !== false || (stored === undefined && !isReplaced)) return;
    if (port.congested && !port.writeBuffer.admitsBurst(stored?.bytes.length ?? 0)) return;
    const outdatedMs = Math.max(publishedAtMs, stored?.publishedAtMs ?? 0);
    if (!this.#markSentAhead(session, subscription, topicName, outdatedMs)) return;
    if (stored === undefined || isReplaced || retained.expiryOf(stored) <= clock.wallTime()) return;
    if (isOwn(session, subscription, stored)) return;
    const message = new OutgoingMessage(stored, expiryNow(clock, stored), 'own');
    const terms = termsOf(subscription);
    // Only QoS 0 can pass a full send window.
    if (this.#send(session, terms, message) === 'blocked')
      sendPublish(port, { message, terms: { ...terms, qos: 0 } }, stats);
  }

  #sentAhead({ epoch }: Session, subscription: ActiveSubscription): SentAhead | undefined {
    const ahead = this.#ahead.get(subscription);
    return ahead?.epoch === epoch ? ahead : undefined;
  }

  /** Whether the session has a read that does not wait for a replacement. */
  isReading(session: Session): boolean {
    return this.#readings.get(session)?.first !== undefined;
  }

  hasReads(session: Session): boolean {
    return this.#readings.has(session);
  }

  /** Resumes a session that has free capacity again or has reconnected. */
  resume(session: Session): void {
    const readings = this.#readings.size === 0 ? undefined : this.#readings.get(session);
    if (readings?.first === undefined) return;
    readings.hadRoom ||= session.openPort?.congested === false;
    this.#due.add(session);
    this.#next();
  }

  /** Cancels the read of a subscription that was removed. */
  stop(session: Session, topicFilter: string): void {
    const readings = this.#readings.get(session);
    readings?.delete(topicFilter);
    if (readings?.isEmpty) this.#readings.delete(session);
    const order = this.#deps.orders.of(session);
    if (order === undefined && readings === undefined) return;
    order?.cancelRead(topicFilter);
    this.#due.add(session); // live messages may wait for this read, or for its part of the send window
    this.#next();
  }

  forget(session: Session): void {
    this.#deps.orders.forget(session);
    this.#readings.delete(session);
    this.#due.delete(session);
  }

  #next(): void {
    if (this.#turns === 'coming' || this.#due.size === 0) return;
    this.#turns = 'coming';
    this.#deps.clock.setImmediate(() => {
      this.#iterate();
      this.#turns = 'none';
      this.#next();
    });
  }

  #iterate(): void {
    const { clock, options } = this.#deps;
    const budget: Budget = {
      messages: options.retainedPageMessages,
      bytes: BYTES_PER_ITERATION,
      visits: VISITS_PER_ITERATION,
      endsAtMs: clock.now() + ITERATION_MS,
    };
    // A session with more to read is requeued at the end.
    for (const session of this.#due) {
      this.#due.delete(session);
      if (this.#reading(session, budget) === 'more') this.#due.add(session);
      else if (!this.isReading(session)) this.#deps.orders.of(session)?.advance();
      // Messages at QoS 0 would never use their reservation, which would grow to the whole send window.
      session.delivery.setRetainedWaiting(this.#readings.get(session)?.first?.needsQuota === true);
      if (this.#isSpent(budget)) return; // all sessions share the budget
    }
  }

  #isSpent({ messages, bytes, visits, endsAtMs }: Budget): boolean {
    return messages <= 0 || bytes <= 0 || visits <= 0 || this.#deps.clock.now() >= endsAtMs;
  }

  /**
   * Sends one page, or as much of it as the budget allows. Returns `idle` if the session is done or waits for resume().
   */
  #reading(session: Session, budget: Budget): 'more' | 'idle' {
    const readings = this.#readings.get(session);
    const first = readings?.first;
    if (readings === undefined || first === undefined) return 'idle';
    this.#turnBytes = readings.hadRoom && session.openPort?.congested ? TURN_BYTES : 0;
    readings.hadRoom = false;
    let outcome = this.#readPage(session, readings, first, budget);
    const passing = outcome === 'blocked' ? readings.firstAtQoS0 : undefined;
    if (passing !== undefined && passing !== first)
      outcome = this.#isSpent(budget) ? 'through' : this.#readPage(session, readings, passing, budget);
    this.#turnBytes = 0;
    // resume() is called when the client is unblocked.
    return outcome === 'blocked' || readings.first === undefined ? 'idle' : 'more';
  }

  #readPage(session: Session, readings: Readings, reading: Reading, budget: Budget): 'through' | 'blocked' {
    if (reading.at === reading.page.length && reading.rest === 'more') {
      const limits = {
        valuesMax: Math.min(PAGE_MESSAGES, budget.messages),
        visitsMax: Math.min(VISITS_PER_CLOCK_CHECK, budget.visits),
      };
      const { values, visits, state } = reading.match.next(limits);
      budget.visits -= visits;
      assert(budget.visits >= 0, 'a page must stay within the visit budget');
      reading.page = values;
      reading.at = 0;
      reading.rest = state;
      reading.waited = false;
    }
    const outcome = this.#sendPage(session, reading, budget);
    assert(reading.at <= reading.page.length, 'the position must be within the page');
    if (reading.at < reading.page.length) reading.waited = true;
    if (outcome === 'blocked') {
      reading.room = 'missing';
      return 'blocked';
    }
    if (reading.at === reading.page.length && reading.rest === 'done') {
      if (reading.next !== undefined) readings.set(this.#newReading(reading.next));
      else if (reading.replaced.length > 0) void this.#scheduleCheck(session, readings, reading);
      else {
        readings.delete(reading.topicFilter);
        if (readings.isEmpty) this.#readings.delete(session);
        this.#ahead.delete(reading.subscription);
        this.#deps.onComplete(session, reading.subscription);
      }
    }
    return 'through';
  }

  async #scheduleCheck(session: Session, readings: Readings, reading: Reading): Promise<void> {
    reading.rest = 'later';
    readings.set(reading);
    if ((await this.#deps.retained.allKnown()) === 'closed') return;
    if (this.#readings.get(session)?.isDeferred(reading) !== true) return; // the subscription was removed
    reading.page = reading.replaced;
    reading.at = 0;
    reading.replaced = [];
    reading.waited = true;
    reading.rest = 'done';
    readings.set(reading);
    this.resume(session);
  }

  #sendPage(session: Session, reading: Reading, budget: Budget): 'through' | 'blocked' {
    const nowMs = this.#deps.clock.wallTime();
    // The client may have subscribed again, with other options.
    const terms = termsOf(session.subscriptionTo(reading.subscription.record.topicFilter) ?? reading.subscription);
    while (reading.at < reading.page.length) {
      const stored = this.#stillDue(session, reading);
      if (stored !== undefined) {
        if (this.#sendNext(session, reading, { stored, terms, nowMs }) === 'blocked') {
          reading.needsQuota = lowerQoS(stored.qos, terms.qos) > 0;
          return 'blocked';
        }
        budget.bytes -= stored.bytes.length;
      }
      reading.at++;
      budget.messages--;
      if (this.#isSpent(budget)) return 'through'; // checked last, to guarantee progress
    }
    return 'through';
  }

  /**
   * Returns the next message to send. A match from an earlier event-loop iteration is sent only if it is still
   * retained. If the client was blocked meanwhile, or its live messages wait, it gets the current message instead.
   */
  #stillDue(session: Session, { page, at: next, waited, room }: Reading): StoredMessage | undefined {
    const found = new StoredMessage(at(page, next));
    if (!waited) return found;
    const current = this.#deps.retained.bytesOf(found.topicName);
    if (current === found.bytes) return found;
    const mayLackIt = room === 'missing' || this.#deps.orders.of(session)?.held.isEmpty === false;
    return current !== undefined && mayLackIt ? new StoredMessage(current) : undefined;
  }

  #sendNext(
    session: Session,
    { replaced, subscription }: Reading,
    {
      stored,
      terms,
      nowMs,
    }: { readonly stored: StoredMessage; readonly terms: SubscriptionGrant; readonly nowMs: number },
  ): 'done' | 'blocked' {
    const { retained, orders } = this.#deps;
    const { topicName } = stored;
    const outdatedMs = this.#sentAhead(session, subscription)?.topics.get(topicName);
    if (outdatedMs !== undefined && stored.publishedAtMs <= outdatedMs) return 'done';
    const held = orders.of(session)?.held;
    const change = held?.firstChangeOf(topicName);
    if (change !== undefined && change.publishedAtMs <= stored.publishedAtMs) {
      return isOwn(session, subscription, change) || change.payload.length === 0
        ? 'done'
        : this.#send(session, terms, change);
    }
    if (retained.isBeingReplaced(topicName) && held?.holdsAllChanges !== true) replaced.push(stored.bytes);
    else if (retained.expiryOf(stored) <= nowMs)
      retained.expire(stored); // [MQTT-3.3.2-5]
    else if (isOwn(session, subscription, stored))
      return 'done'; // [MQTT-3.8.3-3]
    else return this.#send(session, terms, new OutgoingMessage(stored, expiryNow(this.#deps.clock, stored), 'own'));
    return 'done';
  }

  #send(session: Session, terms: SubscriptionGrant, message: OutgoingMessage): 'done' | 'blocked' {
    const port = session.openPort;
    if (port === undefined || (port.congested && this.#turnBytes <= 0)) return 'blocked';
    if (!port.writeBuffer.admitsStored(message, undefined)) return 'blocked';
    this.#turnBytes -= message.heldBytes + message.topicName.length;
    if (lowerQoS(message.qos, terms.qos) === 0) {
      sendPublish(port, { message, terms }, this.#deps.stats);
      session.durable?.repeatAfterResend(message, terms);
      return 'done';
    }
    return session.delivery.deliverRetained(message, terms) === 'refused' ? 'blocked' : 'done';
  }
}
