import type { SubscriptionRequest } from '../protocol/packets.js';
import type { ReasonCode } from '../protocol/reason-codes.js';
import type { DeliveredMessage } from './in-process-message-types.js';

/** Callbacks for the protocol events of one connected client. No method may throw. */
export interface ClientObserver {
  onPing(): void;
  /** Called when a QoS 1 or 2 message is first sent. Not called for QoS 2 in persistent sessions. */
  onSent(message: DeliveredMessage, packetId: number): void;
  /** Called on PUBACK (QoS 1) or PUBCOMP (QoS 2). */
  onAcknowledged(packetId: number, qos: 1 | 2): void;
  /** Called after SUBACK is sent. `codes[i]` is the result of `requests[i]`: the granted QoS or a failure code. */
  onSubscribed(requests: readonly SubscriptionRequest[], codes: readonly ReasonCode[]): void;
  onUnsubscribed(topicFilters: readonly string[]): void;
}
