// Creates the birth certificates that Sparkplug 3.0 requires of a Sparkplug Aware MQTT Server. Edge nodes publish birth
// messages without RETAIN. The broker retains a copy of each under $sparkplug/certificates/, for applications that
// connect later:
//
//   spBv1.0/<group>/NBIRTH/<node>            $sparkplug/certificates/spBv1.0/<group>/NBIRTH/<node>
//   spBv1.0/<group>/DBIRTH/<node>/<device>   $sparkplug/certificates/spBv1.0/<group>/DBIRTH/<node>/<device>

import { withoutBridgePath } from '../../protocol/bridge-loop-detection.js';
import { utf8Bytes } from '../../protocol/encode-utf8.js';
import type { MqttError } from '../../protocol/errors.js';
import type { Message } from '../../protocol/message.js';
import { TEXT_BYTES_MAX } from '../../protocol/packet-writer.js';
import { tooLarge } from '../../protocol/publish-frame.js';
import { CERTIFICATES } from '../../protocol/sparkplug-topics.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { expiryIntervalOf } from './expiry-interval.js';

/** The third character of `spBv1.0/`. Every message is checked, and startsWith() would cost a call. */
const UPPER_B = 0x42;
const BIRTH = /^spBv1\.0\/[^/]+\/(?:NBIRTH\/[^/]+|DBIRTH\/[^/]+\/[^/]+)$/;

export const isBirth = (topicName: string): boolean =>
  topicName.length >= 3 && topicName.charCodeAt(2) === UPPER_B && BIRTH.test(topicName);

/** Returns the retained copy of a birth message, or the reason why it has none. */
export function birthCertificateOf(birth: Message): LocalMessage | MqttError {
  const { topicName, payload, qos, properties } = birth;
  const messageExpiryInterval = expiryIntervalOf(birth);
  const given = properties?.userProperties;
  const own = given === undefined ? properties : { ...properties, userProperties: withoutBridgePath(given) };
  const copied = { payload, qos, retain: true, properties: own, messageExpiryInterval };
  const certificate = { topicName: CERTIFICATES + topicName, ...copied };
  const topicBytes = utf8Bytes(certificate.topicName);
  return topicBytes > TEXT_BYTES_MAX ? tooLarge('a topic name', topicBytes, TEXT_BYTES_MAX) : certificate;
}
