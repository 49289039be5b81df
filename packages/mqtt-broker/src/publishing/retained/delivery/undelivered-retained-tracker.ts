// Tracks the retained messages that are pending for a new subscription of a persistent session.
//
//   - From SUBACK until all those messages are sent and acknowledged, the subscription record is marked
//     (`isRetainedOwed`). After a restart, the retained messages of marked subscriptions are sent again. The client has no
//     reason to subscribe again, so it would otherwise miss the rest. This may cause duplicates.
//   - The mark is cleared only for subscriptions whose messages were sent, because another SUBSCRIBE may be in
//     progress.
//   - A subscription that replaces a marked one, and asks for no retained messages itself, inherits the mark. The read
//     of the replaced subscription then clears it.

import type { Logger } from '@robustmq/stdx/logger';
import type { ActiveSubscription, Session } from '../../../sessions/state/session.js';
import type { SubscriptionRecord } from '../../../sessions/state/subscription-record.js';

export class UndeliveredRetainedTracker {
  readonly #logger: Logger;
  /** Sessions that were loaded from storage and have not connected since. */
  readonly #restored = new WeakSet<Session>();
  /** Subscriptions whose retained messages were all sent, but may not all be acknowledged. */
  readonly #sent = new WeakMap<Session, ActiveSubscription[]>();
  /** For a record whose mark is inherited, the record that was marked first. */
  readonly #markOrigins = new WeakMap<SubscriptionRecord, SubscriptionRecord>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Called when all retained messages for a subscription were sent. */
  readonly onComplete = (session: Session, subscription: ActiveSubscription): void => {
    if (!subscription.record.isRetainedOwed) return;
    if (this.#sent.get(session)?.push(subscription) === undefined) this.#sent.set(session, [subscription]);
    this.clearCompletedMarks(session);
  };

  /** Must be called when `record`, which asks for no retained messages, replaces another subscription. */
  inheritMark(record: SubscriptionRecord, replaced: SubscriptionRecord): void {
    if (replaced.isRetainedOwed) this.#markOrigins.set(record, this.#originOf(replaced));
  }

  #originOf(record: SubscriptionRecord): SubscriptionRecord {
    return this.#markOrigins.get(record) ?? record;
  }

  /** Called when a session is loaded from storage, or arrives from a peer. */
  onRestored(session: Session): void {
    if (markedSubscriptions(session).length > 0) this.#restored.add(session);
  }

  /** Called when the client connects. Returns the subscriptions whose retained messages must be resent. */
  onConnected(session: Session): readonly ActiveSubscription[] {
    return this.#restored.delete(session) ? markedSubscriptions(session) : [];
  }

  /**
   * Clears the mark of completed subscriptions. Called when a retained message is acknowledged or the last one is sent.
   */
  clearCompletedMarks(session: Session): void {
    const sent = this.#sent.get(session);
    const { durable, subscriptions } = session;
    if (sent === undefined || durable === undefined || durable.hasRetained) return;
    this.#sent.delete(session);
    // Skip subscriptions that were removed, or that must get their retained messages again.
    const complete = sent.flatMap(({ record }) => {
      const current = subscriptions.get(record.topicFilter)?.record;
      return current !== undefined && this.#originOf(current) === this.#originOf(record) ? [current] : [];
    });
    // The record keeps its identity, because its SUBSCRIBE may still be rolled back.
    for (const record of complete) session.amend(record, { isRetainedOwed: false });
    if (complete.length > 0) void session.writeChanges(this.#logger, 'subscriptions');
  }
}

export function markedSubscriptions({ subscriptions }: Session): ActiveSubscription[] {
  return [...subscriptions.values()].filter(({ record }) => record.isRetainedOwed);
}
