// Sends the retained messages that match a new subscription. That job is called a read. A wildcard may match a hundred
// thousand messages, so a read takes no snapshot. It fetches pages from the store, and sends them at the rate that the
// client's send window and socket allow.
//
// A retained message can therefore be replaced during a read. The subscription gets the replacement as a live message,
// and the read must not send the older value after it (#currentMatch() and #sendMatch(); the README has a table):
//
//   - A match that was fetched in an earlier event-loop iteration is skipped if it has been replaced. If the client may
//     not have received the replacement, it gets the topic's current message instead.
//   - A match whose replacement is being stored is postponed, because the client may already have the replacement. It
//     is sent if the replacement fails.
//   - While live messages are held (held-messages.ts), the client has not received them. It gets the topic's oldest known
//     value since the SUBSCRIBE, so that no topic is missing and no older value follows a newer one.
//   - Before a live message without the RETAIN flag overtakes the read, the retained message of its topic is sent ahead,
//     and the read skips it.
//
// Scheduling:
//
//   - A session has at most one read in progress per filter, so the number of reads is bounded by its subscriptions.
//     If the client subscribes again, the read is finished and then repeated. A restarted read might never finish.
//   - A session's reads run in order, except that those at QoS 0 overtake one that is blocked.
//   - All reads share one budget per event-loop iteration, which limits messages, bytes, visited nodes and time.
//     Sessions are served round-robin.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { isErased } from '../../../protocol/message.js';
import { expiryNow, OutgoingMessage } from '../../../protocol/outgoing-message.js';
import type { SubscriptionGrant } from '../../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../../sessions/delivery/delivery-stats.js';
import { lowerQoS } from '../../../sessions/delivery/effective-qos.js';
import { sendPublish } from '../../../sessions/delivery/send-publish.js';
import type { ActiveSubscription, Session } from '../../../sessions/state/session.js';
import { StoredMessage } from '../../../storage/log/stored-message.js';
import type { RetainedStore } from '../store/retained-store.js';
import type { RetainedMatch } from '../store/retained-trie.js';
import type { SequencerRegistry } from './sequencer-registry.js';
import type { WaitingSubscriptions } from './waiting-reads.js';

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

/** Bytes that a read may write to a socket that drained, but was filled again by other messages. Prevents starvation. */
const CONGESTED_WRITE_BYTES = 16 * 1024;

/** Limits the memory in which a read records the topics that were sent ahead. Beyond it, no topic is sent ahead. */
const SENT_AHEAD_LIMITS = { bytesMax: 1024 * 1024, entryBytes: 64 } as const;

/** The topics whose retained message was sent before the read reached them. */
interface SentAhead {
  /** Identifies the connection. The record is void on a later one, because the messages may have been lost. */
  readonly epoch: number;
  /** By topic: the read skips a message that was published at or before this time. */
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
const isExcludedByNoLocal = (
  { clientId }: Session,
  { record }: ActiveSubscription,
  message: Pick<StoredMessage, 'publisherId'>,
) => record.noLocal && message.publisherId === clientId;

/** The remaining budget of this event-loop iteration. */
interface Budget {
  messages: number;
  bytes: number;
  visits: number;
  readonly endsAtMs: number;
}

/** The progress of sending one subscription's retained messages. */
interface Read {
  /** The topic filter without a prefix such as `$share/`. */
  readonly topicFilter: string;
  readonly subscription: ActiveSubscription;
  /** A later subscription to the filter, whose read follows this one. */
  nextSubscription: ActiveSubscription | undefined;
  /** Set from a reconnect until the messages that were queued meanwhile are sent. */
  isPaused: boolean;
  readonly match: RetainedMatch<Buffer>;
  /** The current page of matches, as encoded messages. */
  page: readonly Buffer[];
  /** The index in `page` of the next message to send. */
  nextIndex: number;
  /** `awaitingReplacements`: only postponed matches remain, and the store is still writing their replacements. */
  phase: 'scanning' | 'lastPage' | 'awaitingReplacements';
  /** Matches that were not sent because their replacement was being stored. */
  postponed: Buffer[];
  /** Whether the page was fetched in an earlier event-loop iteration, so that its messages may have been replaced. */
  mayPageBeStale: boolean;
  /** Whether the client was blocked or offline at any time during the read, so that it may have missed live messages. */
  wasBlocked: boolean;
  /** Whether the message at which it was last blocked needs a place in the send window. */
  needsQuota: boolean;
}

/** The reads of one session, by topic filter. */
class SessionReads {
  readonly #ready = new Map<string, Read>();
  /** The ready ones whose subscriptions have QoS 0. */
  readonly #atQoS0 = new Map<string, Read>();
  /** Those that are paused or await replacements. */
  readonly #suspended = new Map<string, Read>();
  /** Finds the oldest ready read. It is kept, because a new iterator would have to skip all deleted entries again. */
  readonly #filters = this.#ready.keys();
  #firstFilter = '';
  /** Whether the socket has been uncongested at any time since the last page. */
  wasWritable = false;

  get isEmpty(): boolean {
    return this.#ready.size + this.#suspended.size === 0;
  }

  /** The oldest read that can continue. */
  get first(): Read | undefined {
    if (this.#ready.size > 0 && !this.#ready.has(this.#firstFilter))
      this.#firstFilter = this.#filters.next().value ?? '';
    return this.#ready.get(this.#firstFilter);
  }

  get firstAtQoS0(): Read | undefined {
    return this.#atQoS0.values().next().value;
  }

  all(): Read[] {
    return [...this.#ready.values(), ...this.#suspended.values()];
  }

  get(topicFilter: string): Read | undefined {
    return this.#ready.get(topicFilter) ?? this.#suspended.get(topicFilter);
  }

  isSuspended(read: Read): boolean {
    return this.#suspended.get(read.topicFilter) === read;
  }

  /** Must be called again when `phase` changes to or from `awaitingReplacements`, or `isPaused` changes. */
  set(read: Read): void {
    const { topicFilter, subscription, phase, isPaused } = read;
    const isReady = phase !== 'awaitingReplacements' && !isPaused;
    this.delete(topicFilter);
    (isReady ? this.#ready : this.#suspended).set(topicFilter, read);
    if (isReady && subscription.record.qos === 0) this.#atQoS0.set(topicFilter, read);
  }

  delete(topicFilter: string): void {
    this.#ready.delete(topicFilter);
    this.#atQoS0.delete(topicFilter);
    if (this.#firstFilter === topicFilter) this.#firstFilter = ''; // a repeated read waits behind the others
    this.#suspended.delete(topicFilter);
  }
}

export interface RetainedReaderDeps {
  readonly retained: RetainedStore;
  readonly stats: DeliveryStats;
  readonly sequencers: SequencerRegistry;
  readonly clock: Clock;
  readonly options: { readonly retainedPageMessages: number };
  /** Called when all retained messages for a subscription were sent. */
  readonly onComplete: (session: Session, subscription: ActiveSubscription) => void;
}

export class RetainedReader {
  readonly #deps: RetainedReaderDeps;
  readonly #readsBySession = new Map<Session, SessionReads>();
  /** Sessions that are ready for their next page, in FIFO order. */
  readonly #readySessions = new Set<Session>();
  readonly #sentAhead = new WeakMap<ActiveSubscription, SentAhead>();
  #isIterationScheduled = false;
  /** What is left of CONGESTED_WRITE_BYTES for the current page. */
  #congestedBytesLeft = 0;

  constructor(deps: RetainedReaderDeps) {
    assert(deps.options.retainedPageMessages > 0, 'the page size must be positive');
    this.#deps = deps;
  }

  /** Starts sending the retained messages that match the subscription. SUBACK must already be in the write buffer. */
  begin(session: Session, subscription: ActiveSubscription): void {
    const reads = this.#readsBySession.get(session) ?? new SessionReads();
    const unfinished = reads.get(subscription.target.filter);
    this.#readsBySession.set(session, reads);
    if (unfinished === undefined || unfinished.phase === 'awaitingReplacements') reads.set(this.#newRead(subscription));
    else if (unfinished.isPaused) {
      unfinished.isPaused = false;
      if (subscription !== unfinished.subscription) unfinished.nextSubscription = subscription;
      reads.set(unfinished);
    } else unfinished.nextSubscription = subscription;
    this.resume(session);
  }

  #newRead(subscription: ActiveSubscription): Read {
    const { filter: topicFilter } = subscription.target;
    return {
      topicFilter,
      subscription,
      nextSubscription: undefined,
      isPaused: false,
      match: this.#deps.retained.match(topicFilter),
      page: [],
      nextIndex: 0,
      phase: 'scanning',
      postponed: [],
      mayPageBeStale: false,
      wasBlocked: false,
      needsQuota: subscription.record.qos > 0,
    };
  }

  /** Returns the subscriptions of the session's reads, which continue when they are passed to begin(). */
  pause(session: Session): ActiveSubscription[] {
    const reads = this.#readsBySession.get(session);
    const paused = reads?.all() ?? [];
    for (const read of paused) {
      read.isPaused = true;
      reads?.set(read);
    }
    return paused.map(({ subscription }) => subscription);
  }

  /** Sends the retained message of a live message's topic now, if an unfinished read could send it afterwards. */
  sendAhead(session: Session, live: OutgoingMessage, waitingSubscriptions: WaitingSubscriptions): void {
    for (const subscription of this.#unfinishedSubscriptions(session, live.topicName, waitingSubscriptions))
      if (live.retain) this.#sentAhead.get(subscription)?.topics.delete(live.topicName);
      else this.#sendAheadFor(session, subscription, live);
  }

  /** Keeps the unfinished reads from repeating a retained message that the client has just been sent. */
  skip(
    session: Session,
    { topicName, publishedAtMs }: OutgoingMessage,
    waitingSubscriptions: WaitingSubscriptions,
  ): void {
    for (const subscription of this.#unfinishedSubscriptions(session, topicName, waitingSubscriptions))
      this.#markSentAhead(session, subscription, topicName, publishedAtMs);
  }

  /** Returns the subscriptions that match the topic and whose read is scanning or has yet to begin. */
  #unfinishedSubscriptions(
    session: Session,
    topicName: string,
    waitingSubscriptions: WaitingSubscriptions,
  ): ActiveSubscription[] {
    const reads = this.#readsBySession.get(session);
    return [...session.matching(topicName)].flatMap(({ target: { filter } }) => {
      const read = reads?.get(filter);
      const running = read?.phase === 'awaitingReplacements' ? undefined : read?.subscription;
      return [running, read?.nextSubscription, ...waitingSubscriptions(filter)].filter((one) => one !== undefined);
    });
  }

  /** Returns false if the topic is marked already, or there is no memory for it. */
  #markSentAhead(session: Session, subscription: ActiveSubscription, topicName: string, skipUpToMs: number): boolean {
    const ahead = this.#sentAheadOnConnection(session, subscription) ?? {
      epoch: session.epoch,
      topics: new Map(),
      bytes: 0,
    };
    if (ahead.topics.has(topicName) || ahead.bytes >= SENT_AHEAD_LIMITS.bytesMax) return false;
    this.#sentAhead.set(subscription, ahead);
    ahead.topics.set(topicName, skipUpToMs);
    ahead.bytes += topicName.length + SENT_AHEAD_LIMITS.entryBytes;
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
    const isBeingReplaced = retained.isBeingReplaced(topicName);
    if (port?.isLeaving !== false || (stored === undefined && !isBeingReplaced)) return;
    if (port.congested && !port.writeBuffer.admitsBurst(stored?.bytes.length ?? 0)) return;
    const skipUpToMs = Math.max(publishedAtMs, stored?.publishedAtMs ?? 0);
    if (!this.#markSentAhead(session, subscription, topicName, skipUpToMs)) return;
    if (stored === undefined || isBeingReplaced || retained.expiryOf(stored) <= clock.wallTime()) return;
    if (isExcludedByNoLocal(session, subscription, stored)) return;
    const message = new OutgoingMessage(stored, expiryNow(clock, stored), 'own');
    const terms = termsOf(subscription);
    // Only QoS 0 needs no place in the send window.
    if (this.#send(session, terms, message) === 'blocked')
      sendPublish(port, { message, terms: { ...terms, qos: 0 } }, stats);
  }

  #sentAheadOnConnection({ epoch }: Session, subscription: ActiveSubscription): SentAhead | undefined {
    const ahead = this.#sentAhead.get(subscription);
    return ahead?.epoch === epoch ? ahead : undefined;
  }

  /** Whether the session has a read that is neither paused nor awaiting replacements. */
  hasReadyRead(session: Session): boolean {
    return this.#readsBySession.get(session)?.first !== undefined;
  }

  hasReads(session: Session): boolean {
    return this.#readsBySession.has(session);
  }

  /** Resumes a session that has free capacity again or has reconnected. */
  resume(session: Session): void {
    const reads = this.#readsBySession.size === 0 ? undefined : this.#readsBySession.get(session);
    if (reads?.first === undefined) return;
    reads.wasWritable ||= session.openPort?.congested === false;
    this.#readySessions.add(session);
    this.#scheduleIteration();
  }

  /** Cancels the read of a subscription that was removed. */
  stop(session: Session, topicFilter: string): void {
    const reads = this.#readsBySession.get(session);
    reads?.delete(topicFilter);
    if (reads?.isEmpty) this.#readsBySession.delete(session);
    const sequencer = this.#deps.sequencers.of(session);
    if (sequencer === undefined && reads === undefined) return;
    sequencer?.cancelRead(topicFilter);
    this.#readySessions.add(session); // live messages may wait for this read, or for its part of the send window
    this.#scheduleIteration();
  }

  forget(session: Session): void {
    this.#deps.sequencers.forget(session);
    this.#readsBySession.delete(session);
    this.#readySessions.delete(session);
  }

  #scheduleIteration(): void {
    if (this.#isIterationScheduled || this.#readySessions.size === 0) return;
    this.#isIterationScheduled = true;
    this.#deps.clock.setImmediate(() => {
      this.#runIteration();
      this.#isIterationScheduled = false;
      this.#scheduleIteration();
    });
  }

  #runIteration(): void {
    const { clock, options } = this.#deps;
    const budget: Budget = {
      messages: options.retainedPageMessages,
      bytes: BYTES_PER_ITERATION,
      visits: VISITS_PER_ITERATION,
      endsAtMs: clock.now() + ITERATION_MS,
    };
    // A session with more to read is requeued at the end.
    for (const session of this.#readySessions) {
      this.#readySessions.delete(session);
      if (this.#serveSession(session, budget) === 'more') this.#readySessions.add(session);
      else if (!this.hasReadyRead(session)) this.#deps.sequencers.of(session)?.advance();
      // Messages at QoS 0 would never use their reservation, which would grow to the whole send window.
      session.delivery.setRetainedWaiting(this.#readsBySession.get(session)?.first?.needsQuota === true);
      if (this.#isSpent(budget)) return; // all sessions share the budget
    }
  }

  #isSpent({ messages, bytes, visits, endsAtMs }: Budget): boolean {
    return messages <= 0 || bytes <= 0 || visits <= 0 || this.#deps.clock.now() >= endsAtMs;
  }

  /**
   * Sends one page, or as much of it as the budget allows. Returns `idle` if the session is done or waits for resume().
   */
  #serveSession(session: Session, budget: Budget): 'more' | 'idle' {
    const reads = this.#readsBySession.get(session);
    const first = reads?.first;
    if (reads === undefined || first === undefined) return 'idle';
    this.#congestedBytesLeft = reads.wasWritable && session.openPort?.congested ? CONGESTED_WRITE_BYTES : 0;
    reads.wasWritable = false;
    let outcome = this.#advanceRead(session, reads, first, budget);
    const overtaking = outcome === 'blocked' ? reads.firstAtQoS0 : undefined;
    if (overtaking !== undefined && overtaking !== first)
      outcome = this.#isSpent(budget) ? 'progressed' : this.#advanceRead(session, reads, overtaking, budget);
    this.#congestedBytesLeft = 0;
    // resume() is called when the client is unblocked.
    return outcome === 'blocked' || reads.first === undefined ? 'idle' : 'more';
  }

  /** Fetches a page if the current one is sent, sends from it, and ends the read after its last page. */
  #advanceRead(session: Session, reads: SessionReads, read: Read, budget: Budget): 'progressed' | 'blocked' {
    if (read.nextIndex === read.page.length && read.phase === 'scanning') {
      const limits = {
        valuesMax: Math.min(PAGE_MESSAGES, budget.messages),
        visitsMax: Math.min(VISITS_PER_CLOCK_CHECK, budget.visits),
      };
      const { values, visits, state } = read.match.next(limits);
      budget.visits -= visits;
      assert(budget.visits >= 0, 'a page must stay within the visit budget');
      read.page = values;
      read.nextIndex = 0;
      read.phase = state === 'more' ? 'scanning' : 'lastPage';
      read.mayPageBeStale = false;
    }
    const outcome = this.#sendPage(session, read, budget);
    assert(read.nextIndex <= read.page.length, 'the position must be within the page');
    if (read.nextIndex < read.page.length) read.mayPageBeStale = true;
    if (outcome === 'blocked') {
      read.wasBlocked = true;
      return 'blocked';
    }
    if (read.nextIndex === read.page.length && read.phase === 'lastPage') {
      if (read.nextSubscription !== undefined) reads.set(this.#newRead(read.nextSubscription));
      else if (read.postponed.length > 0) void this.#awaitReplacements(session, reads, read);
      else {
        reads.delete(read.topicFilter);
        if (reads.isEmpty) this.#readsBySession.delete(session);
        this.#sentAhead.delete(read.subscription);
        this.#deps.onComplete(session, read.subscription);
      }
    }
    return 'progressed';
  }

  /** Waits until the store has the outcome of the replacements, and then makes the postponed matches the last page. */
  async #awaitReplacements(session: Session, reads: SessionReads, read: Read): Promise<void> {
    read.phase = 'awaitingReplacements';
    reads.set(read);
    if ((await this.#deps.retained.allKnown()) === 'closed') return;
    if (this.#readsBySession.get(session)?.isSuspended(read) !== true) return; // the subscription was removed
    read.page = read.postponed;
    read.nextIndex = 0;
    read.postponed = [];
    read.mayPageBeStale = true;
    read.phase = 'lastPage';
    reads.set(read);
    this.resume(session);
  }

  #sendPage(session: Session, read: Read, budget: Budget): 'progressed' | 'blocked' {
    const nowMs = this.#deps.clock.wallTime();
    // The client may have subscribed again, with other options.
    const terms = termsOf(session.subscriptionTo(read.subscription.record.topicFilter) ?? read.subscription);
    while (read.nextIndex < read.page.length) {
      const stored = this.#currentMatch(session, read);
      if (stored !== undefined) {
        if (this.#sendMatch(session, read, { stored, terms, nowMs }) === 'blocked') {
          read.needsQuota = lowerQoS(stored.qos, terms.qos) > 0;
          return 'blocked';
        }
        budget.bytes -= stored.bytes.length;
      }
      read.nextIndex++;
      budget.messages--;
      if (this.#isSpent(budget)) return 'progressed'; // checked last, to guarantee progress
    }
    return 'progressed';
  }

  /**
   * Returns the page's next match if it is still retained. If it was replaced, returns the replacement if the client may
   * not have received that live. Otherwise, and if it was deleted, returns undefined.
   */
  #currentMatch(session: Session, { page, nextIndex, mayPageBeStale, wasBlocked }: Read): StoredMessage | undefined {
    const found = new StoredMessage(at(page, nextIndex));
    if (!mayPageBeStale) return found;
    const current = this.#deps.retained.bytesOf(found.topicName);
    if (current === found.bytes) return found;
    const mayLackReplacement = wasBlocked || this.#deps.sequencers.of(session)?.held.isEmpty === false;
    return current !== undefined && mayLackReplacement ? new StoredMessage(current) : undefined;
  }

  /** Sends, postpones or skips one match. Returns `blocked` if it must be tried again. */
  #sendMatch(
    session: Session,
    { postponed, subscription }: Read,
    {
      stored,
      terms,
      nowMs,
    }: { readonly stored: StoredMessage; readonly terms: SubscriptionGrant; readonly nowMs: number },
  ): 'done' | 'blocked' {
    const { retained, sequencers } = this.#deps;
    const { topicName } = stored;
    const skipUpToMs = this.#sentAheadOnConnection(session, subscription)?.topics.get(topicName);
    if (skipUpToMs !== undefined && stored.publishedAtMs <= skipUpToMs) return 'done';
    const held = sequencers.of(session)?.held;
    // If the store already has a held message or its successor, send the oldest held one: the others follow it live.
    const heldChange = held?.oldestChangeOf(topicName);
    if (heldChange !== undefined && !isErased(heldChange) && heldChange.publishedAtMs <= stored.publishedAtMs) {
      return isExcludedByNoLocal(session, subscription, heldChange) || heldChange.payload.length === 0
        ? 'done'
        : this.#send(session, terms, heldChange);
    }
    if (retained.isBeingReplaced(topicName) && held?.holdsAllChanges !== true) postponed.push(stored.bytes);
    else if (retained.expiryOf(stored) <= nowMs)
      retained.expire(stored); // [MQTT-3.3.2-5]
    else if (isExcludedByNoLocal(session, subscription, stored))
      return 'done'; // [MQTT-3.8.3-3]
    else return this.#send(session, terms, new OutgoingMessage(stored, expiryNow(this.#deps.clock, stored), 'own'));
    return 'done';
  }

  #send(session: Session, terms: SubscriptionGrant, message: OutgoingMessage): 'done' | 'blocked' {
    const port = session.openPort;
    if (port === undefined || (port.congested && this.#congestedBytesLeft <= 0)) return 'blocked';
    if (!port.writeBuffer.admitsStored(message, undefined)) return 'blocked';
    this.#congestedBytesLeft -= message.heldBytes + message.topicName.length;
    if (lowerQoS(message.qos, terms.qos) === 0) {
      sendPublish(port, { message, terms }, this.#deps.stats);
      session.durable?.repeatAfterResend(message, terms);
      return 'done';
    }
    return session.delivery.deliverRetained(message, terms) === 'refused' ? 'blocked' : 'done';
  }
}
