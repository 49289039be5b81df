import { isErased } from '../../protocol/message.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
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

/** Storing a message and passing it to a peer takes longer only in an outage, as with a stalled disk. */
export const TRANSIT_MS_MAX = 5000;

/**
 * Returns whether a message that has not been queued yet is too old even for a subscriber that can take it now. The
 * broker's own transit does not count, and an interval of 0 sets no deadline for it.
 */
export function isExpiredOnArrival(message: OutgoingMessage, nowMs: number): boolean {
  const { publishedAtMs, expiresAtMs = 0 } = message;
  if (!message.isExpiredAt(nowMs)) return false;
  if (isErased(message)) return true;
  return expiresAtMs > publishedAtMs && nowMs - publishedAtMs > TRANSIT_MS_MAX;
}

/** Like checkExpiry(), for a message that has not been queued yet. */
export function checkArrival(message: OutgoingMessage, nowMs: number, stats: DeliveryStats, client?: string): boolean {
  if (isExpiredOnArrival(message, nowMs)) return checkExpiry(message, nowMs, stats, client);
  message.ageTo(nowMs);
  return true;
}

/** The count is not exact if a restart would read the message again. An erasure records its own discards. */
export function recordExpiry(
  message: Pick<OutgoingMessage, 'topicName' | 'qos' | 'expiresAtMs'>,
  stats: DeliveryStats,
  { client, isExact }: { readonly client: string | undefined; readonly isExact: boolean },
): void {
  if (isErased(message)) return;
  const { topicName, qos } = message;
  stats.drop('expired', { client, topic: topicName });
  if (client !== undefined && qos > 0) stats.discards.record({ queue: client, cause: 'expired', isExact });
}
