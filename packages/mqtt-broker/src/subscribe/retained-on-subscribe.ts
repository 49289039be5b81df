// Retained messages that a SUBSCRIBE brings. They follow SUBACK, and show what was published before the SUBSCRIBE.
//
//   - This broker may not know them yet: another one has retained them, or storage takes long. What it knows within a
//     second is sent then, and all of it when all is known.
//   - A durable session is owed them from then on, whatever becomes of its connection and of this broker
//     (pending-retained.ts). When it goes to another broker before that, it is owed them there.
//   - A message that is retained just behind the SUBSCRIBE may come twice: live, and as the retained message of its
//     topic. Times do not tell which have come live: those of a topic may run ahead of the clock, and a slow client may
//     have missed the live one.

import type { Logger } from '@robustmq/stdx/logger';
import type { RetainedReader } from '../retained/retained-reader.js';
import type { RetainedStore } from '../retained/retained-store.js';
import type { HeldSubscription, Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';
import { heldLike } from './exclusive-prefix.js';

export interface RetainedOnSubscribeDeps {
  readonly retained: RetainedStore;
  readonly retainedReader: RetainedReader;
  readonly logger: Logger;
}

export class RetainedOnSubscribe {
  readonly #deps: RetainedOnSubscribeDeps;
  /** SUBACK is on its way, and it is not known here yet what is retained for them. */
  readonly #asking = new WeakSet<SubscriptionRecord>();
  /** By topic filter, the newest subscription that gets retained messages once all of them are known here. */
  readonly #waiting = new WeakMap<Session, Map<string, SubscriptionRecord>>();

  constructor(deps: RetainedOnSubscribeDeps) {
    this.#deps = deps;
  }

  /** SUBACK is on its way, or the client is back and is owed them. Never rejects. */
  async send(session: Session, subscriptions: readonly HeldSubscription[]): Promise<void> {
    if (subscriptions.length === 0) return;
    for (const { record } of subscriptions) this.#asking.add(record);
    const known = await this.#deps.retained.settledSoon();
    for (const subscription of subscriptions) this.#begin(session, subscription);
    if (known === 'all') return;
    for (const { record } of subscriptions) void this.#sendLater(session, record);
  }

  /**
   * The record of a subscription for another broker that gets its session: it says whether retained messages are owed.
   */
  recordToGive(record: SubscriptionRecord): SubscriptionRecord {
    return this.#asking.has(record) ? { ...record, retained: 'owed' } : record;
  }

  #begin(session: Session, { record, target }: HeldSubscription): void {
    const { retained, retainedReader } = this.#deps;
    this.#asking.delete(record);
    const held = heldLike(session, record.topicFilter, target);
    if (held?.record.number !== record.number) return; // it has ended
    const isOwed = held.record.retained === 'owed';
    // Most subscriptions find no retained message, and a reading takes a turn of the event loop.
    if (!isOwed && !retained.mayMatch(target.filter)) return;
    // A newer subscription to this filter sends the retained messages itself, unless it asked for none: then they are
    // sent for the older one.
    const isReplaced = held.record !== record;
    if (isReplaced && held.record.retainHandling === 0) return;
    retainedReader.begin(session, isOwed ? held : this.#owe(session, held));
  }

  /** Sends all retained messages once they are known here. The client may get some twice. */
  async #sendLater(session: Session, subscription: SubscriptionRecord): Promise<void> {
    const { topicFilter } = subscription;
    const before = session.subscriptions.get(topicFilter);
    // A record of its own: what is being sent now does not pay for it.
    if (before?.record.number === subscription.number) this.#owe(session, before);
    const waiting = this.#waiting.get(session) ?? new Map<string, SubscriptionRecord>();
    this.#waiting.set(session, waiting);
    const isAsked = waiting.has(topicFilter);
    waiting.set(topicFilter, subscription);
    if (isAsked) return;
    let asked: SubscriptionRecord | undefined;
    while (asked !== waiting.get(topicFilter)) {
      asked = waiting.get(topicFilter); // another one may come, for which more is to be known
      if ((await this.#deps.retained.allKnown()) === 'closed') return;
    }
    waiting.delete(topicFilter);
    const held = session.subscriptions.get(topicFilter);
    if (held !== undefined && held.record.number === asked?.number) this.#deps.retainedReader.begin(session, held);
  }

  /**
   * Notes that the subscription is owed its retained messages: a start, or another broker that takes the session over,
   * sends them then. Not at QoS 0.
   */
  #owe(session: Session, held: HeldSubscription): HeldSubscription {
    if (session.lifetime !== 'durable' || held.record.qos === 0) return held;
    const owed = { record: { ...held.record, retained: 'owed' }, target: held.target } as const;
    session.hold(owed);
    void session.note(this.#deps.logger, 'subscriptions');
    return owed;
  }
}
