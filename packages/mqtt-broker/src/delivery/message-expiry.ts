import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { DeliveryStats } from './delivery-stats.js';

/**
 * Returns whether a queued message has not expired yet. An expired message is counted as dropped. [MQTT-3.3.2-5] For
 * any other message, the expiry interval is reduced by the time waited. [MQTT-3.3.2-6] `client` names the recipient, if
 * there is a single client or group.
 */
export function checkExpiry(message: OutgoingMessage, nowMs: number, stats: DeliveryStats, client?: string): boolean {
  if (message.expiresAtMs === undefined) return true;
  if (message.isExpiredAt(nowMs)) {
    recordExpiry(message, stats, { client, isExact: true });
    return false;
  }
  message.ageTo(nowMs);
  return true;
}

/** The count is not exact if a restart would read the message again. */
export function recordExpiry(
  { topicName, qos }: OutgoingMessage,
  stats: DeliveryStats,
  { client, isExact }: { readonly client: string | undefined; readonly isExact: boolean },
): void {
  stats.drop('expired', { client, topic: topicName });
  if (client !== undefined && qos > 0) stats.discards.record({ queue: client, cause: 'expired', isExact });
}
