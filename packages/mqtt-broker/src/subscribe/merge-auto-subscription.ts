// Builds the request for an automatic subscription, which the broker creates without a SUBSCRIBE.

import type { QoS, SubscriptionRequest } from '../protocol/packets.js';
import type { Session } from '../session/session.js';

export interface IdentifiedRequest extends SubscriptionRequest {
  readonly identifier: number | undefined;
}

/**
 * Merges an automatic subscription with the client's own subscription to the same filter. Both apply, as with
 * overlapping filters.
 */
export function besideOwn(request: SubscriptionRequest, { subscriptions }: Session): IdentifiedRequest {
  const own = subscriptions.get(request.topicFilter)?.record;
  if (own === undefined) return { ...request, identifier: undefined };
  return {
    ...request,
    qos: Math.max(request.qos, own.qos) as QoS, // one of the two
    noLocal: request.noLocal && own.noLocal,
    retainAsPublished: request.retainAsPublished || own.retainAsPublished,
    identifier: own.identifier,
  };
}
