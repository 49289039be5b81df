import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { ConnectedSubscriberFlags } from './connected-subscriber-flags.js';
import { type Receiver, receiverOf } from './matched-subscriber.js';
import { NO_SLOT, type Subscriber, type Subscription } from './subscription.js';

/**
 * If a filter has at least this many subscribers, only the locally connected ones are listed. The others then cost
 * nothing per message.
 */
export const MANY = 8;

/**
 * The subscribers of one filter. Most filters have one subscriber, so lists are created only when a second is added.
 */
export class FilterSubscribers<Session extends Subscriber> {
  #only: Subscription<Session> | undefined;
  #many: SubscriberLists<Session> | undefined;
  /** Built on the first match after a change, and shared by the match results of all topics. */
  #receivers: readonly Receiver<Session>[] | undefined;
  /** The value of `ConnectedSubscriberFlags.changes` when `#receivers` was built. */
  #asOf = 0;
  /** Number of subscriptions that require messages to be stored: those of persistent sessions at QoS 1 or 2. */
  storedCount = 0;
  /** Caller-owned data, dropped with the filter's last subscription. */
  attachment: unknown = undefined;

  constructor(first: Subscription<Session>) {
    this.#only = first;
    if (isStored(first)) this.storedCount++;
  }

  get size(): number {
    return this.#many?.size ?? (this.#only === undefined ? 0 : 1);
  }

  set(subscription: Subscription<Session>): 'added' | 'replaced' {
    this.#receivers = undefined;
    const before = this.of(subscription.session);
    if (before !== undefined && isStored(before)) this.storedCount--;
    if (isStored(subscription)) this.storedCount++;
    if (this.#many === undefined && (this.#only === undefined || before !== undefined)) this.#only = subscription;
    else {
      this.#many ??= new SubscriberLists(this.#only);
      this.#only = undefined;
      this.#many.set(subscription);
    }
    assert(this.storedCount <= this.size, 'the stored count must not exceed the size');
    return before === undefined ? 'added' : 'replaced';
  }

  delete(session: Session): boolean {
    const before = this.of(session);
    if (before === undefined) return false;
    this.#receivers = undefined;
    if (isStored(before)) this.storedCount--;
    this.#only = undefined;
    this.#many?.delete(session);
    assert(this.storedCount >= 0 && this.storedCount <= this.size, 'the stored count must not exceed the size');
    return true;
  }

  of(session: Session): Subscription<Session> | undefined {
    if (this.#many !== undefined) return this.#many.of(session);
    return this.#only?.session === session ? this.#only : undefined;
  }

  /** Returns the filter's receivers. With MANY or more subscribers, returns only those that are connected locally. */
  receivers(presence: ConnectedSubscriberFlags): readonly Receiver<Session>[] {
    const isMany = this.size >= MANY;
    if (this.#receivers === undefined || (isMany && this.#asOf !== presence.changes)) {
      this.#asOf = presence.changes;
      if (this.#many !== undefined) this.#receivers = this.#many.receivers(isMany ? presence : undefined);
      else this.#receivers = this.#only === undefined ? [] : [receiverOf(this.#only)];
    }
    return this.#receivers;
  }

  /**
   * Returns all subscriptions. They may change during iteration. Every subscription that exists for the whole iteration
   * is visited.
   */
  values(): Iterable<Subscription<Session>> {
    if (this.#many !== undefined) return this.#many.values();
    return this.#only === undefined ? [] : [this.#only];
  }
}

/** Parallel arrays of subscribers, with constant-time updates. */
class SubscriberLists<Session extends Subscriber> {
  readonly #indexes = new Map<Session, number>();
  readonly #subscriptions: Subscription<Session>[] = [];
  readonly #receivers: (Receiver<Session> | undefined)[] = [];
  #slots = new Uint32Array(4);

  constructor(first: Subscription<Session> | undefined) {
    if (first !== undefined) this.set(first);
  }

  get size(): number {
    return this.#subscriptions.length;
  }

  of(session: Session): Subscription<Session> | undefined {
    const position = this.#indexes.get(session);
    return position === undefined ? undefined : this.#subscriptions[position];
  }

  set(subscription: Subscription<Session>): void {
    const { session } = subscription;
    const position = this.#indexes.get(session) ?? this.#subscriptions.length;
    this.#indexes.set(session, position);
    this.#put(position, subscription, undefined);
    assert(this.#indexes.size === this.#subscriptions.length, 'each subscriber must have one index');
  }

  #put(position: number, subscription: Subscription<Session>, receiver: Receiver<Session> | undefined): void {
    assert(subscription.session.slot !== NO_SLOT, 'a subscriber must have a presence slot');
    if (position === this.#slots.length) {
      const larger = new Uint32Array(position * 2);
      larger.set(this.#slots);
      this.#slots = larger;
    }
    this.#subscriptions[position] = subscription;
    this.#receivers[position] = receiver;
    this.#slots[position] = subscription.session.slot;
  }

  /** Removes a subscription by moving the last entry into its index. */
  delete(session: Session): void {
    const position = this.#indexes.get(session);
    if (position === undefined) return;
    this.#indexes.delete(session);
    const last = this.#subscriptions.pop();
    const receiver = this.#receivers.pop();
    assert(this.#indexes.size === this.#subscriptions.length, 'a removed subscriber must leave no index');
    if (last === undefined || last.session === session) return;
    this.#indexes.set(last.session, position);
    this.#put(position, last, receiver);
  }

  receivers(presence: ConnectedSubscriberFlags | undefined): readonly Receiver<Session>[] {
    const found: Receiver<Session>[] = [];
    const slots = this.#slots;
    for (let position = 0; position < this.#subscriptions.length; position++) {
      if (presence !== undefined && presence.slots[slots[position] ?? 0] === 0) continue;
      const receiver = this.#receivers[position] ?? receiverOf(at(this.#subscriptions, position));
      this.#receivers[position] = receiver;
      found.push(receiver);
    }
    return found;
  }

  *values(): Generator<Subscription<Session>> {
    for (const position of this.#indexes.values()) yield at(this.#subscriptions, position);
  }
}

const isStored = ({ session, qos }: Subscription<Subscriber>): boolean => qos > 0 && session.lifetime === 'durable';
