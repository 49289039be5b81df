import type { QoS } from '../../protocol/packets.js';
import type { ShareMember } from './share-strategy.js';

/** A session or in-process listener that can have subscriptions. */
export interface Subscriber extends ShareMember {
  readonly lifetime: 'transient' | 'durable';
  /** The subscriber's slot in connected-subscriber-flags.ts, or NO_SLOT while it has no subscriptions. */
  slot: number;
}

export const NO_SLOT = -1;

/**
 * The grant that a subscription had before its QoS became 0, or has inherited from an overlapping one that has ended.
 * It applies to the offsets [`since`, `until`) of each message shard.
 */
export interface EarlierGrant {
  readonly qos: QoS;
  readonly since: ReadonlyMap<number, number>;
  /** The end of the grant. Only shards that had queued messages are listed. */
  readonly until: ReadonlyMap<number, number>;
  /** Set for an inherited grant: the topics that both subscriptions match. */
  readonly filter?: string | undefined;
  /** Set if the ended subscription had No Local. */
  readonly noLocal?: true | undefined;
}

/** One session's subscription to one filter, as granted. */
export interface Subscription<Session> {
  readonly session: Session;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly subscriptionIdentifier: number | undefined;
  /**
   * The offset at which the subscription starts, by message shard. Earlier messages do not match. Undefined means the
   * log start.
   */
  readonly since?: ReadonlyMap<number, number>;
  /** Earlier grants, oldest first. */
  readonly earlier?: readonly EarlierGrant[] | undefined;
}
