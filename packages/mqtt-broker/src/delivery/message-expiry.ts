import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { DeliveryStats } from './delivery-stats.js';

/**
 * Returns whether a queued message is unexpired. Counts an expired message as dropped [MQTT-3.3.2-5], and otherwise
 * reduces its expiry interval. [MQTT-3.3.2-6] `client` names the recipient, if that is a single client or group.
 */
export function checkExpiry(message: OutgoingMessage, nowMs: number, stats: DeliveryStats, client?: string): boolean {
  if (message.expiresAtMs === undefined) return true;
  if (message.isExpiredAt(nowMs)) {
    stats.drop('expired', { client, topic: message.topicName });
    return false;
  }
  message.ageTo(nowMs);
  return true;
}
