// Validates a hook's result and applies it to a packet. These functions return undefined for an invalid result.
//
//   - A change must be a plain object that contains only packet fields and modifies only the changeable ones. For
//     example, `{ allow: false }` is invalid and is not treated as an empty change, because its author meant to deny.
//   - Every value must be one that a client could have sent. Otherwise storage or delivery would fail later.

import { bytesOf, canBeSent, WIRE_LIMITS } from '../protocol/application-message.js';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { keepingServerProperties } from '../protocol/server-properties.js';
import { checkTopicName, parseTopicFilter } from '../protocol/topic-filter.js';
import { lowerQoS } from '../sessions/delivery/effective-qos.js';
import type { DeliveredMessage, DeliveryChange } from '../sessions/delivery/in-process-message-types.js';

export function changedPacket(packet: PublishPacket, answer: unknown): PublishPacket | 'deny' | undefined {
  // Copy the packet, because the hook may have modified it in place.
  if (answer === undefined || answer === 'allow') return { ...packet };
  if (answer === 'deny') return answer;
  if (!isChangeOf(packet, answer, ['topicName', 'payload', 'retain', 'properties'])) return undefined;
  const { topicName, payload: given, retain, properties } = { ...packet, ...answer };
  const payload = bytesOf(given);
  if (typeof topicName !== 'string' || payload === undefined || typeof retain !== 'boolean') return undefined;
  if (topicName !== packet.topicName && checkTopicName(topicName, WIRE_LIMITS) !== undefined) return undefined;
  if (properties !== packet.properties && !canBeSent(properties)) return undefined;
  const kept = keepingServerProperties(packet, { topicName, payload, properties });
  return { ...packet, topicName, payload, retain, properties: kept };
}

export function changedRequest(
  request: SubscriptionRequest,
  answer: unknown,
): SubscriptionRequest | 'deny' | undefined {
  if (answer === undefined || answer === 'allow') return request;
  if (answer === 'deny') return answer;
  if (!isChangeOf(request, answer, ['topicFilter', 'qos', 'noLocal', 'retainAsPublished', 'retainHandling']))
    return undefined;
  const { topicFilter, qos, noLocal, retainAsPublished, retainHandling } = { ...request, ...answer };
  if (typeof topicFilter !== 'string' || !isFilter(topicFilter)) return undefined;
  if (typeof noLocal !== 'boolean' || typeof retainAsPublished !== 'boolean') return undefined;
  if (!isUpToTwo(qos) || !isUpToTwo(retainHandling)) return undefined;
  return { topicFilter, qos: lowerQoS(qos, request.qos), noLocal, retainAsPublished, retainHandling };
}

/**
 * Returns whether a result modifies only changeable fields. Other fields may be present if they are unchanged, because
 * hooks often return `{ ...message, payload }`.
 */
function isChangeOf<Packet extends object>(
  packet: Packet,
  answer: unknown,
  changeable: readonly (keyof Packet)[],
): answer is Partial<Packet> {
  if (typeof answer !== 'object' || answer === null) return false;
  const prototype: unknown = Object.getPrototypeOf(answer);
  // Reject errors, arrays and other class instances.
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return false;
  return Object.entries(answer).every(
    ([name, value]) =>
      changeable.some((one) => one === name) || (name in packet && Reflect.get(packet, name) === value),
  );
}

/** Returns an onDeliver hook's validated changes to a message. */
export function changedDelivery(message: DeliveredMessage, answer: unknown): DeliveryChange | undefined {
  if (!isChangeOf<DeliveryChange>(message, answer, ['topicName', 'payload', 'retain', 'properties'])) return undefined;
  const { topicName = message.topicName, payload: given = message.payload, retain = message.retain } = answer;
  const payload = bytesOf(given);
  if (typeof topicName !== 'string' || payload === undefined || typeof retain !== 'boolean') return undefined;
  if (topicName !== message.topicName && checkTopicName(topicName, WIRE_LIMITS) !== undefined) return undefined;
  const left = 'properties' in answer ? answer.properties : message.properties;
  if (left !== message.properties && !canBeSent(left)) return undefined;
  const properties = keepingServerProperties(message, { topicName, payload, properties: left });
  return properties === message.properties
    ? { topicName, payload, retain }
    : { topicName, payload, retain, properties };
}

const isFilter = (text: string): boolean => parseTopicFilter(text, WIRE_LIMITS).kind !== 'invalid';

const isUpToTwo = (value: unknown): boolean => value === 0 || value === 1 || value === 2;
