// Keeps a SessionOrder (session-order.ts) for each session whose retained and live messages wait for each other.

import { MiB } from '@robustmq/stdx/byte-size';
import { clientKind } from '../../access/client-kinds.js';
import type { Session } from '../../sessions/state/session.js';
import type { SessionMatch } from '../../sessions/state/subscription-index-types.js';
import type { Position } from './held-messages.js';
import type { Subscribing } from './read-waits.js';
import { type Resolution, SessionOrder, type SessionOrderDeps } from './session-order.js';

/**
 * The limit on the held messages of all sessions: `bytes`, or `queueShare` of the node's limit on queued bytes if that
 * is less. The share is small, because all held messages may move to the queues at once.
 */
const NODE_LIMIT = { bytes: 48 * MiB, queueShare: 1 / 8 } as const;

export class SessionOrders {
  readonly #deps: SessionOrderDeps;
  readonly #orders = new Map<Session, SessionOrder>();

  constructor(deps: Omit<SessionOrderDeps, 'memory' | 'onIdle'>, queuedBytesNodeMax: number) {
    const memory = { bytes: 0, bytesMax: Math.min(NODE_LIMIT.bytes, queuedBytesNodeMax * NODE_LIMIT.queueShare) };
    this.#deps = { ...deps, memory, onIdle: (session) => this.#orders.delete(session) };
  }

  of(session: Session): SessionOrder | undefined {
    return this.#orders.size === 0 ? undefined : this.#orders.get(session);
  }

  /**
   * Whether a new message may have to be held for one of its receivers, or be preceded by a retained message. If
   * checking would cost more than asking each receiver, it returns true.
   */
  mayHold({ topicName, receivers, subscribers }: SessionMatch): boolean {
    if (this.#orders.size === 0) return false;
    if (this.#orders.size > receivers.length) return true;
    const isRetained = this.#deps.retained.get(topicName) !== undefined;
    for (const [session, order] of this.#orders)
      if (
        (!order.held.isEmpty || (isRetained && session.openPort !== undefined)) &&
        subscribers.some((ofFilter) => ofFilter.of(session) !== undefined)
      )
        return true;
    return false;
  }

  /** The caller must call resolve(). */
  reserve(session: Session, subscribing: Subscribing): Position | undefined {
    return session.openPort?.isLeaving !== false || clientKind(session.clientId).ordersOwnMessages
      ? undefined
      : this.#open(session).reserve(subscribing);
  }

  onReconnected(session: Session): void {
    const isUnfinished = this.of(session) !== undefined || this.#deps.reader().hasReads(session);
    if (isUnfinished && !clientKind(session.clientId).ordersOwnMessages) this.#open(session).onReconnected();
  }

  /** Sends the retained messages of these subscriptions at the position, or else after the session's queue. */
  resolve(session: Session, position: Position | undefined, resolution: Resolution): void {
    const { subscriptions } = resolution;
    if (session.phase === 'ended') return;
    if (clientKind(session.clientId).ordersOwnMessages)
      for (const one of subscriptions) this.#deps.reader().begin(session, one);
    else if (subscriptions.length > 0) this.#open(session).resolve(position, resolution);
    else if (position !== undefined) this.of(session)?.resolve(position, resolution);
  }

  forget(session: Session): void {
    this.of(session)?.onDisconnected();
    this.#orders.delete(session);
  }

  #open(session: Session): SessionOrder {
    const order = this.#orders.get(session) ?? new SessionOrder(session, this.#deps);
    this.#orders.set(session, order);
    return order;
  }
}
