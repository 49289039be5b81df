// Keeps the reads (retained-reader.ts) that have not begun, and begins each when the session has sent its queue up to
// a fixed point.

import type { QueueEnd, SessionDelivery } from '../../../sessions/delivery/delivery-interfaces.js';
import type { ActiveSubscription } from '../../../sessions/state/session.js';

/** A point in the queue that is reached once a session has resent its unacknowledged messages, before any unsent one. */
export const RESENDS_END: QueueEnd = [];

/** Returns the subscriptions to a filter whose reads have not begun. */
export type WaitingSubscriptions = (filter: string) => ActiveSubscription[];

interface WaitingRead {
  readonly subscription: ActiveSubscription;
  /** The point up to which the queue must be sent first. */
  readonly end: QueueEnd;
}

export class WaitingReads {
  readonly #delivery: Pick<SessionDelivery, 'hasSent'>;
  readonly #begin: (subscription: ActiveSubscription) => void;
  /** Each set is in the order of its ends, so only its first read needs to be checked. */
  readonly #afterResends = new Set<WaitingRead>();
  readonly #afterQueue = new Set<WaitingRead>();
  /**
   * At most two reads per filter: the oldest, so that repeated SUBSCRIBE packets cannot postpone it, and the newest,
   * which waits for everything that the reads in between would.
   */
  readonly #byFilter = new Map<string, readonly WaitingRead[]>();

  constructor(delivery: Pick<SessionDelivery, 'hasSent'>, begin: (subscription: ActiveSubscription) => void) {
    this.#delivery = delivery;
    this.#begin = begin;
  }

  get isEmpty(): boolean {
    return this.#byFilter.size === 0;
  }

  of(filter: string): ActiveSubscription[] {
    return this.#byFilter.get(filter)?.map(({ subscription }) => subscription) ?? [];
  }

  add(subscription: ActiveSubscription, end: QueueEnd): void {
    const read = { subscription, end };
    const { filter } = subscription.target;
    const [oldest] = this.#byFilter.get(filter) ?? [];
    const isOldestKept = oldest !== undefined && oldest.end !== end;
    for (const other of this.#byFilter.get(filter)?.slice(isOldestKept ? 1 : 0) ?? []) this.#remove(other);
    this.#byFilter.set(filter, isOldestKept ? [oldest, read] : [read]);
    this.#setOf(read).add(read);
    this.beginDue();
  }

  /** Begins the reads whose part of the queue has been sent. */
  beginDue(): void {
    for (const reads of [this.#afterResends, this.#afterQueue])
      for (const read of reads) {
        if (!this.#delivery.hasSent(read.end)) break;
        this.#remove(read);
        this.#begin(read.subscription);
      }
  }

  cancel(filter: string): void {
    for (const read of this.#byFilter.get(filter) ?? []) this.#remove(read);
  }

  /** Removes all reads, and returns the newest subscription to each filter. */
  takeAll(): ActiveSubscription[] {
    const newest = [...this.#byFilter.keys()].flatMap((filter) => this.of(filter).slice(-1));
    for (const { target } of newest) this.cancel(target.filter);
    return newest;
  }

  #remove(read: WaitingRead): void {
    const { filter } = read.subscription.target;
    const rest = this.#byFilter.get(filter)?.filter((other) => other !== read) ?? [];
    this.#setOf(read).delete(read);
    if (rest.length > 0) this.#byFilter.set(filter, rest);
    else this.#byFilter.delete(filter);
  }

  #setOf({ end }: WaitingRead): Set<WaitingRead> {
    return end === RESENDS_END ? this.#afterResends : this.#afterQueue;
  }
}
