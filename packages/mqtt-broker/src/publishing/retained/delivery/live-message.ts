import type { OutgoingMessage } from '../../../protocol/outgoing-message.js';
import type { SubscriptionGrant } from '../../../sessions/delivery/delivery-interfaces.js';
import { lowerQoS } from '../../../sessions/delivery/effective-qos.js';
import type { StoredAt } from '../../../storage/log/message-position.js';

/** A newly published message for a session, as opposed to one that a subscription reads from the retained store. */
export interface LiveMessage {
  readonly message: OutgoingMessage;
  /** What the session's subscriptions grant for this message, such as the maximum QoS. */
  readonly terms: SubscriptionGrant;
  /** The shard and offset of the message. Set if it is stored and the session reads it from the log. */
  readonly at?: StoredAt | undefined;
}

export const isQoS0 = ({ message, terms }: LiveMessage): boolean => lowerQoS(message.qos, terms.qos) === 0;

/** Whether it waits in the memory of a clean session if the send window is full. */
export const needsQueue = (live: LiveMessage): boolean => live.at === undefined && !isQoS0(live);
