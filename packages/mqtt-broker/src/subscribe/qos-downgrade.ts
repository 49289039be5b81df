// Remembers a subscription's grant from before a downgrade to QoS 0, for the messages that were already queued.

import { at } from '@robustmq/stdx/at';
import type { QoS } from '../protocol/packets.js';
import type { Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';

/** Limit on the downgrades remembered per subscription. */
const EARLIER_MAX = 8;

/**
 * Returns the earlier grants of a subscription. Queued messages keep their QoS when the client downgrades to QoS 0.
 * [MQTT-3.8.4-4] `ends` are the log end offsets. They also cover messages from peers that this broker has not
 * dispatched yet.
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
  // At the limit, the last remembered grant is extended to the current log end. It then also covers a period in which
  // the subscription had QoS 0. Messages from that period may be delivered twice, but none is lost.
  const since = earlier.length < EARLIER_MAX ? known.since : at(earlier, EARLIER_MAX - 1).since;
  return [...earlier.slice(0, EARLIER_MAX - 1), { qos: known.qos, since, until }];
}
