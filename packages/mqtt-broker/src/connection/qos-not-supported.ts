import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';

/** Returns the error for a PUBLISH [MQTT-3.2.2-11] or will [MQTT-3.2.2-12] that exceeds the Maximum QoS in CONNACK. */
export function qosNotSupported(qos: number, maximum: number, clause: string): MqttError {
  const reasonCode = ReasonCode.qosNotSupported;
  return new MqttError('PROTOCOL_ERROR', `QoS ${qos} is above the maximum of ${maximum}`, { clause, reasonCode });
}
