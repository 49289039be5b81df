// Sends the retained messages for a SUBSCRIBE. They follow SUBACK and reflect everything published before the
// SUBSCRIBE. publishing/retained/delivery/session-sequencer.ts orders them among the session's other messages.
//
//   - This broker may not have all retained messages yet, because a peer retained them or storage is slow. Within a
//     second, it sends those that it has. Once it has caught up, it sends the full set.
//   - For a persistent session, the messages are then marked as pending. The mark survives a disconnect or broker
//     failure (undelivered-retained-tracker.ts). If the session migrates before the mark is set, the new broker sends
//     them.
//   - A message retained just after the SUBSCRIBE may arrive twice, live and as a retained message. Comparing
//     timestamps cannot prevent this, because a topic's timestamps may run ahead of the clock. Also, a slow client may
//     have missed the live message.

import type { Logger } from '@robustmq/stdx/logger';
import type { BarrierOutcome } from '../../cluster/retained-write-barrier.js';
import type { Placeholder } from '../../publishing/retained/delivery/held-messages.js';
import type { SequencerRegistry } from '../../publishing/retained/delivery/sequencer-registry.js';
import type { RetainedStore } from '../../publishing/retained/store/retained-store.js';
import type { ActiveSubscription, Session } from '../../sessions/state/session.js';
import type { SubscriptionRecord } from '../../sessions/state/subscription-record.js';
import type { PendingStarts } from './pending-starts.js';

export interface RetainedOnSubscribeDeps {
  readonly retained: RetainedStore;
  readonly sequencers: SequencerRegistry;
  readonly pendingStarts: PendingStarts;
  readonly logger: Logger;
}

/** What a SUBSCRIBE has begun for its retained messages. */
export interface Reservation {
  readonly placeholder?: Placeholder | undefined;
  readonly catchUp?: Promise<BarrierOutcome> | undefined;
  readonly logEnds?: Promise<readonly number[]> | undefined;
}

interface Granting {
  /** Resolves when the subscriptions have taken effect. */
  readonly started: Promise<unknown> | undefined;
  /** Whether messages may be stored for the session's earlier subscriptions. */
  readonly hasQueue: boolean;
  /** The subscriptions of the packet that replace no other. */
  readonly added: readonly ActiveSubscription[];
}

export class RetainedOnSubscribe {
  readonly #deps: RetainedOnSubscribeDeps;
  /** Acknowledged subscriptions whose retained messages are not known yet. */
  readonly #resolving = new WeakSet<SubscriptionRecord>();
  /** The latest subscription to each topic filter that is waiting for the retained store to catch up. */
  readonly #waiting = new WeakMap<Session, Map<string, SubscriptionRecord>>();

  constructor(deps: RetainedOnSubscribeDeps) {
    this.#deps = deps;
  }

  /** Must be called when the subscriptions are granted, and be followed by send(). */
  reserve(
    session: Session,
    subscriptions: readonly ActiveSubscription[],
    { started, hasQueue, added }: Granting,
  ): Reservation {
    const { retained, sequencers, pendingStarts } = this.#deps;
    if (subscriptions.length === 0) return {};
    const catchUp = retained.beginCatchUp(started);
    const filters = subscriptions.map(({ target }) => target.filter);
    if (catchUp === undefined && !filters.some((filter) => retained.mayMatch(filter))) return {};
    const logEnds = hasQueue ? pendingStarts.logEnds(filters) : undefined;
    const placeholder = sequencers.reserve(session, { subscriptions, added, mayLag: logEnds !== undefined });
    return { placeholder, catchUp, logEnds };
  }

  /** Sends a reconnected client its queue, and then the `pending` and the interrupted retained messages. */
  onStarted(session: Session, pending: readonly ActiveSubscription[]): void {
    const { sequencers, pendingStarts } = this.#deps;
    sequencers.onReconnected(session);
    if (pending.length === 0) return;
    const logEnds = pendingStarts.logEnds(pending.map(({ target }) => target.filter));
    const placeholder = sequencers.reserve(session, { subscriptions: pending, mayLag: logEnds !== undefined });
    void this.send(session, pending, { placeholder, logEnds });
  }

  /** Sends retained messages after SUBACK. Never rejects. */
  async send(
    session: Session,
    subscriptions: readonly ActiveSubscription[],
    { placeholder, catchUp, logEnds: asked }: Reservation = {},
  ): Promise<void> {
    const { retained, sequencers, pendingStarts } = this.#deps;
    if (subscriptions.length === 0) return sequencers.resolve(session, placeholder, { subscriptions });
    for (const { record } of subscriptions) this.#resolving.add(record);
    const known = await retained.settledSoon(catchUp);
    const followsLog = asked !== undefined && subscriptions.some(({ target }) => retained.mayMatch(target.filter));
    const logEnds = followsLog ? await pendingStarts.dispatchedSoon(asked) : undefined;
    if (logEnds !== undefined && this.#holdsReplacedValue(session)) await retained.settledSoon();
    const due = subscriptions.flatMap((subscription) => this.#dueOf(session, subscription) ?? []);
    sequencers.resolve(session, placeholder, { subscriptions: due, isStoreCurrent: known === 'all', logEnds });
    if (known === 'all' && followsLog === (logEnds !== undefined)) return;
    for (const { record } of subscriptions) void this.#sendLater(session, record);
  }

  /**
   * A lagging log can dispatch a retained message after the store has applied its successor. The topic then counts as
   * being replaced, and a read would postpone it. Only another barrier settles that, because the brokers' clocks differ.
   */
  #holdsReplacedValue(session: Session): boolean {
    const { retained, sequencers } = this.#deps;
    return (sequencers.of(session)?.held.messages() ?? []).some(
      ({ message }) => message.retain && retained.isChangedSince(message.topicName, message.publishedAtMs),
    );
  }

  /** Returns a subscription's record for a handover, marked if retained messages are pending. */
  recordForHandover(record: SubscriptionRecord): SubscriptionRecord {
    return this.#resolving.has(record) ? { ...record, isRetainedOwed: true } : record;
  }

  /** Returns the subscription for which retained messages must be read, if any. */
  #dueOf(session: Session, { record, target }: ActiveSubscription): ActiveSubscription | undefined {
    const { retained } = this.#deps;
    this.#resolving.delete(record);
    const held = session.subscriptionTo(record.topicFilter);
    if (held?.record.number !== record.number) return undefined; // unsubscribed meanwhile
    const isPending = held.record.isRetainedOwed;
    // Most subscriptions match no retained message, and a read costs an event-loop iteration.
    if (!isPending && !retained.mayMatch(target.filter)) return undefined;
    // If a newer subscription to this filter requested the retained messages, they are sent for that subscription
    // instead. Otherwise they are still sent for the older subscription.
    const isReplaced = held.record !== record;
    if (isReplaced && held.record.retainHandling === 0) return undefined;
    return isPending ? held : this.#markPending(session, held);
  }

  /** Sends all retained messages once the retained store has caught up. The client may receive some twice. */
  async #sendLater(session: Session, subscription: SubscriptionRecord): Promise<void> {
    const { topicFilter } = subscription;
    const before = session.subscriptions.get(topicFilter);
    // Use a new record, so that finishing the current send does not clear the pending mark.
    if (before?.record.number === subscription.number) this.#markPending(session, before);
    const waiting = this.#waiting.get(session) ?? new Map<string, SubscriptionRecord>();
    this.#waiting.set(session, waiting);
    const isAsked = waiting.has(topicFilter);
    waiting.set(topicFilter, subscription);
    if (isAsked) return;
    let asked: SubscriptionRecord | undefined;
    while (asked !== waiting.get(topicFilter)) {
      asked = waiting.get(topicFilter); // a newer subscription needs another wait
      if ((await this.#deps.retained.allKnown()) === 'closed') return;
    }
    waiting.delete(topicFilter);
    const held = session.subscriptions.get(topicFilter);
    if (held === undefined || held.record.number !== asked?.number) return;
    // A new object, because the topics that the first read skips may have a value that the store did not have then.
    this.#deps.sequencers.resolve(session, undefined, { subscriptions: [{ ...held }] });
  }

  /**
   * Marks the subscription's retained messages as pending, so that they are sent after a restart or adoption. Applies
   * only to persistent sessions at QoS 1 or 2.
   */
  #markPending(session: Session, held: ActiveSubscription): ActiveSubscription {
    if (session.lifetime !== 'durable' || held.record.qos === 0) return held;
    const pending = { record: { ...held.record, isRetainedOwed: true }, target: held.target } as const;
    session.hold(pending);
    void session.writeChanges(this.#deps.logger, 'subscriptions');
    return pending;
  }
}
