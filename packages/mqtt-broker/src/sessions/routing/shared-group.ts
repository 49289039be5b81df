// Tracks the members of one shared subscription and picks the recipient of each message (MQTT5 §4.8.2).

import { assert } from '@robustmq/stdx/assert';
import type { QoS } from '../../protocol/packets.js';
import type { ShareMember, ShareMessage, ShareStrategy } from './share-strategy.js';

/** One member's subscription, as granted. */
export interface SharedSubscription<Session> {
  readonly session: Session;
  readonly qos: QoS;
  readonly retainAsPublished: boolean;
  readonly subscriptionIdentifier: number | undefined;
}

export class SharedGroup<Session extends ShareMember> {
  readonly group: string;
  readonly filter: string;
  strategy: ShareStrategy;
  readonly #members: SharedSubscription<Session>[] = [];
  /** Avoids reading each member of a large group whenever one joins or leaves. */
  readonly #bySession = new Map<Session, SharedSubscription<Session>>();
  #atQoS0: Set<Session> | undefined;

  constructor(name: { readonly group: string; readonly filter: string }, strategy: ShareStrategy) {
    this.group = name.group;
    this.filter = name.filter;
    this.strategy = strategy;
  }

  get members(): readonly SharedSubscription<Session>[] {
    return this.#members;
  }

  isAtQoS0(session: Session): boolean {
    return this.#atQoS0?.has(session) === true;
  }

  /** Adds a member, or replaces its subscription [MQTT-3.8.4-3]. */
  set(subscription: SharedSubscription<Session>): 'added' | 'replaced' {
    if (subscription.qos === 0) this.#atQoS0 = (this.#atQoS0 ?? new Set<Session>()).add(subscription.session);
    else this.#atQoS0?.delete(subscription.session);
    const at = this.#indexOf(subscription.session);
    this.#bySession.set(subscription.session, subscription);
    if (at >= 0) {
      this.#members[at] = subscription;
      return 'replaced';
    }
    this.#members.push(subscription);
    return 'added';
  }

  remove(session: Session): boolean {
    const at = this.#indexOf(session);
    if (at < 0) return false;
    this.#atQoS0?.delete(session);
    this.#bySession.delete(session);
    this.#members.splice(at, 1);
    return true;
  }

  /**
   * Picks a member for the message, preferring members with capacity. Skips `tried`, the members that rejected the
   * message or disconnected with it in flight. Returns undefined if all members have been tried.
   */
  pick(
    message: ShareMessage,
    tried?: ReadonlySet<Session>,
    canTake = (member: Session) => member.canTakeMessage,
  ): SharedSubscription<Session> | undefined {
    const ready = (member: Session) => canTake(member) && tried?.has(member) !== true;
    const untried = (member: Session) => tried?.has(member) !== true;
    return this.pickWhere(message, ready) ?? this.pickWhere(message, untried);
  }

  pickWhere(message: ShareMessage, eligible: (session: Session) => boolean): SharedSubscription<Session> | undefined {
    const at = this.strategy.pick(this.#members, { message, eligible });
    assert(at < this.#members.length, 'the strategy must pick a member');
    return at < 0 ? undefined : this.#members[at];
  }

  #indexOf(session: Session): number {
    const subscription = this.#bySession.get(session);
    return subscription === undefined ? -1 : this.#members.indexOf(subscription);
  }
}
