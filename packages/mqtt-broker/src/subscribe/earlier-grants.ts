// Remembers what a subscription was granted before its QoS became 0, for messages that waited then.

import { at } from '@robustmq/stdx/at';
import type { QoS } from '../protocol/packets.js';
import type { Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';

/** Times that a subscription was lowered to QoS 0 while messages waited. */
const EARLIER_MAX = 8;

/**
 * The earlier grants of a subscription. Messages that wait for the client stay granted when it asks for QoS 0 from now
 * on. [MQTT-3.8.4-4] `ends`: of the message shards, also where this broker has yet to hand out what others have stored.
 */
export function earlierOf(
  { durable }: Session,
  known: SubscriptionRecord | undefined,
  qos: QoS,
  ends: ReadonlyMap<number, number>,
): SubscriptionRecord['earlier'] {
  const isLowered = known !== undefined && known.qos > 0 && qos === 0;
  if (durable === undefined || (!isLowered && known?.earlier === undefined)) return undefined;
  const until = durable.waitingBelow(ends);
  if (until.size === 0) return undefined;
  const earlier = known?.earlier ?? [];
  if (!isLowered) return earlier;
  // Beyond the bound the last grant covers more: messages that came at QoS 0 in between may come twice, and none is
  // lost.
  const since = earlier.length < EARLIER_MAX ? known.since : at(earlier, EARLIER_MAX - 1).since;
  return [...earlier.slice(0, EARLIER_MAX - 1), { qos: known.qos, since, until }];
}
