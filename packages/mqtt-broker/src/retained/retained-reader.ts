// Retained messages on their way to new subscriptions.
//
// A wildcard may match a hundred thousand: they go in pages, and only as fast as the client's window and socket take
// them.
//
//   - A page that waited is checked again before it is sent: a message that was replaced meanwhile has
//     already reached the subscriber as a live one, and must not follow it as an older state. A client that had no room
//     may have missed the live one: it gets what the topic has now.
//   - One whose successor is being stored waits for that: the subscriber may have the newer one. It is sent when it was
//     not replaced after all.
//   - A filter of a session has one reading at a time, so a session has at most as many as subscriptions.
//   - A turn has one share of work for all readings together, however many there are: messages, bytes, nodes visited,
//     and time for what these do not see. Who was served goes to the end of the line.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/lower-qos.js';
import { sendQoS0 } from '../delivery/send-publish.js';
import type { SubscriptionTerms } from '../delivery/session-delivery.js';
import { StoredMessage } from '../log/stored-message.js';
import { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { HeldSubscription, Session } from '../session/session.js';
import type { RetainedStore } from './retained-store.js';
import type { RetainedMatch } from './retained-trie.js';

/** Nodes of the trie visited in one turn, matching or not: about a millisecond. */
const VISITS_PER_TURN = 8192;

/** Topics that are visited between two looks at the clock. */
const VISITS_PER_LOOK = 512;
assert(VISITS_PER_LOOK < VISITS_PER_TURN, 'a turn looks at the time before it has done its share');

/** Bytes of messages handed to outboxes in one turn; one message may exceed it. */
const BYTES_PER_TURN = 1024 * 1024;

/** Time limit of a turn, whatever it has done: code that runs for the first time is thirty times as slow. */
const TURN_MS = 2;

/** Messages of one session before the next has its turn. */
const PAGE_MESSAGES = 64;

/** The work that this turn of the event loop may still do. */
interface Share {
  messages: number;
  bytes: number;
  visits: number;
  readonly endsAtMs: number;
}

interface Reading {
  /** The topic filter without a prefix such as `$share/`. */
  readonly topicFilter: string;
  readonly subscription: HeldSubscription;
  readonly match: RetainedMatch<Buffer>;
  readonly terms: SubscriptionTerms;
  /** Messages that were found and not sent yet; `at` is the index of the next one. */
  page: readonly Buffer[];
  at: number;
  /** `later`: what is left is being replaced. */
  rest: 'more' | 'done' | 'later';
  /** Messages that were found while a newer one was replacing them. */
  replaced: Buffer[];
  /** Whether the page was found in an earlier turn. */
  waited: 'no' | 'yes';
  /** `missing`: its client could take nothing for a while, or was away. */
  room: 'there' | 'missing';
}

export interface RetainedReaderDeps {
  readonly retained: RetainedStore;
  readonly stats: DeliveryStats;
  readonly clock: Clock;
  readonly options: { readonly retainedPageMessages: number };
  /** Called when all retained messages for a subscription were sent. */
  readonly onThrough: (session: Session, subscription: HeldSubscription) => void;
}

export class RetainedReader {
  readonly #deps: RetainedReaderDeps;
  readonly #readings = new Map<Session, Reading[]>();
  /** Sessions whose next page is due, who waited longest first. */
  readonly #due = new Set<Session>();
  #turns: 'none' | 'coming' = 'none';

  constructor(deps: RetainedReaderDeps) {
    assert(deps.options.retainedPageMessages > 0, 'a turn that may send nothing is followed by another one for ever');
    this.#deps = deps;
  }

  /** Sends what is retained under the filter; SUBACK is in the outbox. */
  begin(session: Session, subscription: HeldSubscription): void {
    const { identifier, qos } = subscription.record;
    const { filter: topicFilter } = subscription.target;
    const reading: Reading = {
      topicFilter,
      subscription,
      match: this.#deps.retained.match(topicFilter),
      // RETAIN is set on what is sent because of a subscription. [MQTT-3.3.1-8]
      terms: {
        qos,
        retainAsPublished: true,
        subscriptionIdentifiers: identifier === undefined ? undefined : [identifier],
      },
      page: [],
      at: 0,
      rest: 'more',
      replaced: [],
      waited: 'no',
      room: 'there',
    };
    const readings = this.#readings.get(session) ?? [];
    this.#readings.set(session, readings);
    // Subscribed again before it was through: it begins again, once.
    const before = readings.findIndex((other) => other.topicFilter === topicFilter);
    if (before >= 0) readings[before] = reading;
    else readings.push(reading);
    this.resume(session);
  }

  /** Goes on with a session that has room again, or a connection. */
  resume(session: Session): void {
    if (this.#readings.size === 0 || !this.#readings.has(session) || this.#due.has(session)) return;
    this.#due.add(session);
    this.#next();
  }

  /** The subscription is gone: what was not sent of it is not. */
  stop(session: Session, topicFilter: string): void {
    const readings = this.#readings.get(session)?.filter((reading) => reading.topicFilter !== topicFilter);
    if (readings === undefined) return;
    if (readings.length === 0) this.forget(session);
    else this.#readings.set(session, readings);
  }

  forget(session: Session): void {
    this.#readings.delete(session);
    this.#due.delete(session);
  }

  #next(): void {
    if (this.#turns === 'coming' || this.#due.size === 0) return;
    this.#turns = 'coming';
    this.#deps.clock.setImmediate(() => {
      this.#turn();
      this.#turns = 'none';
      this.#next();
    });
  }

  #turn(): void {
    const { clock, options } = this.#deps;
    const share: Share = {
      messages: options.retainedPageMessages,
      bytes: BYTES_PER_TURN,
      visits: VISITS_PER_TURN,
      endsAtMs: clock.now() + TURN_MS,
    };
    // A session that has more to read after its turn is added again, behind the others.
    for (const session of this.#due) {
      this.#due.delete(session);
      if (this.#reading(session, share) === 'more') this.#due.add(session);
      if (this.#isSpent(share)) return; // the turn has one share of work for all
    }
  }

  #isSpent({ messages, bytes, visits, endsAtMs }: Share): boolean {
    return messages <= 0 || bytes <= 0 || visits <= 0 || this.#deps.clock.now() >= endsAtMs;
  }

  /** Sends a page, or what the share allows of it; `idle` when there is no more, or resume() will be called. */
  #reading(session: Session, share: Share): 'more' | 'idle' {
    const readings = this.#readings.get(session);
    const reading = readings?.find(({ rest }) => rest !== 'later');
    if (readings === undefined || reading === undefined) return 'idle';
    if (reading.at === reading.page.length && reading.rest === 'more') {
      const limits = {
        valuesMax: Math.min(PAGE_MESSAGES, share.messages),
        visitsMax: Math.min(VISITS_PER_LOOK, share.visits),
      };
      const { values, visits, state } = reading.match.next(limits);
      share.visits -= visits;
      assert(share.visits >= 0, 'no page visits more topics than its turn has left');
      reading.page = values;
      reading.at = 0;
      reading.rest = state;
      reading.waited = 'no';
    }
    const outcome = this.#sendPage(session, reading, share);
    assert(reading.at <= reading.page.length, 'a page is read to its end');
    if (reading.at < reading.page.length) reading.waited = 'yes';
    if (outcome === 'blocked') {
      reading.room = 'missing';
      return 'idle'; // resume() is called when there is room
    }
    if (reading.at === reading.page.length && reading.rest === 'done') {
      if (reading.replaced.length > 0) void this.#lookLater(session, reading);
      else {
        readings.splice(readings.indexOf(reading), 1);
        if (readings.length === 0) this.#readings.delete(session);
        this.#deps.onThrough(session, reading.subscription);
      }
    }
    return readings.length === 0 ? 'idle' : 'more';
  }

  async #lookLater(session: Session, reading: Reading): Promise<void> {
    reading.rest = 'later';
    if ((await this.#deps.retained.allKnown()) === 'closed') return;
    if (this.#readings.get(session)?.includes(reading) !== true) return; // its subscription has ended
    reading.page = reading.replaced;
    reading.at = 0;
    reading.replaced = [];
    reading.waited = 'yes';
    reading.rest = 'done';
    this.resume(session);
  }

  #sendPage(session: Session, reading: Reading, share: Share): 'through' | 'blocked' {
    const nowMs = this.#deps.clock.wallTime();
    while (reading.at < reading.page.length) {
      const stored = this.#stillDue(reading);
      if (stored !== undefined) {
        if (this.#sendNext(session, reading, { stored, nowMs }) === 'blocked') return 'blocked';
        share.bytes -= stored.bytes.length;
      }
      reading.at++;
      share.messages--;
      if (this.#isSpent(share)) return 'through'; // after one at least: every turn comes further
    }
    return 'through';
  }

  /**
   * The next message to send. One that was found in an earlier turn is sent if it is still retained. If the client had
   * no room meanwhile, it gets the message that is retained now.
   */
  #stillDue({ page, at: next, waited, room }: Reading): StoredMessage | undefined {
    const found = new StoredMessage(at(page, next));
    if (waited === 'no') return found;
    const current = this.#deps.retained.bytesOf(found.topicName);
    if (current === found.bytes) return found;
    return current !== undefined && room === 'missing' ? new StoredMessage(current) : undefined;
  }

  #sendNext(
    session: Session,
    { terms, replaced, subscription }: Reading,
    { stored, nowMs }: { readonly stored: StoredMessage; readonly nowMs: number },
  ): 'done' | 'blocked' {
    const { retained } = this.#deps;
    const { topicName, publisherId } = stored;
    if (retained.isBeingReplaced(topicName)) replaced.push(stored.bytes);
    else if (retained.expiryOf(stored) <= nowMs)
      retained.expire(stored); // [MQTT-3.3.2-5]
    else if (subscription.record.noLocal && publisherId === session.clientId)
      return 'done'; // [MQTT-3.8.3-3]
    else return this.#send(session, terms, new OutgoingMessage(stored, nowMs, 'own'));
    return 'done';
  }

  #send(session: Session, terms: SubscriptionTerms, message: OutgoingMessage): 'done' | 'blocked' {
    if (lowerQoS(message.qos, terms.qos) === 0) {
      return sendQoS0(session.link?.port, { message, terms }, this.#deps.stats) === 'refused' ? 'blocked' : 'done';
    }
    if (session.delivery.room === 0) return 'blocked';
    session.delivery.deliver(message, terms);
    return 'done';
  }
}
