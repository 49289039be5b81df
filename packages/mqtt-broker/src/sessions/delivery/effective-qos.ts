import type { QoS } from '../../protocol/packets.js';

/** Returns the delivery QoS: the lower of the message's QoS and the granted QoS. [MQTT-3.8.4-8] */
export function lowerQoS(one: QoS, other: QoS): QoS {
  return Math.min(one, other) as QoS; // one of the two
}
