// The subscription that the broker makes for a client that has not sent a SUBSCRIBE.

import type { QoS, SubscriptionRequest } from '../protocol/packets.js';
import type { Session } from '../session/session.js';

export interface IdentifiedRequest extends SubscriptionRequest {
  readonly identifier: number | undefined;
}

/**
 * An automatic subscription takes nothing from the one the client made itself: both are in force, as where filters
 * overlap.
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
