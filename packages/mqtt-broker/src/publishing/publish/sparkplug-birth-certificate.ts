// Creates the birth certificates that Sparkplug 3.0 requires of a Sparkplug Aware MQTT Server. Edge nodes publish birth
// messages without RETAIN. The broker retains a copy of each under $sparkplug/certificates/, for applications that
// connect later:
//
//   spBv1.0/<group>/NBIRTH/<node>            $sparkplug/certificates/spBv1.0/<group>/NBIRTH/<node>
//   spBv1.0/<group>/DBIRTH/<node>/<device>   $sparkplug/certificates/spBv1.0/<group>/DBIRTH/<node>/<device>

import { withoutBridgePath } from '../../protocol/bridge-loop-detection.js';
import { utf8Bytes } from '../../protocol/encode-utf8.js';
import type { MqttError } from '../../protocol/errors.js';
import { TEXT_BYTES_MAX } from '../../protocol/packet-writer.js';
import type { PublishPacket } from '../../protocol/packets.js';
import { tooLarge } from '../../protocol/publish-frame.js';
import { CERTIFICATES } from '../../protocol/sparkplug-topics.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';

/** The third character of `spBv1.0/`. Every message is checked, and startsWith() would cost a call. */
const UPPER_B = 0x42;
const BIRTH = /^spBv1\.0\/[^/]+\/(?:NBIRTH\/[^/]+|DBIRTH\/[^/]+\/[^/]+)$/;

/** Returns the retained copy of a birth message, or the reason why it has none. Undefined for any other message. */
export function birthCertificateOf({
  topicName,
  payload,
  qos,
  properties,
}: PublishPacket): LocalMessage | MqttError | undefined {
  if (topicName.length < 3 || topicName.charCodeAt(2) !== UPPER_B || !BIRTH.test(topicName)) return undefined;
  const messageExpiryInterval = properties?.messageExpiryInterval;
  const given = properties?.userProperties;
  const own = given === undefined ? properties : { ...properties, userProperties: withoutBridgePath(given) };
  const copied = { payload, qos, retain: true, properties: own, messageExpiryInterval };
  const certificate = { topicName: CERTIFICATES + topicName, ...copied };
  const topicBytes = utf8Bytes(certificate.topicName);
  return topicBytes > TEXT_BYTES_MAX ? tooLarge('a topic name', topicBytes, TEXT_BYTES_MAX) : certificate;
}
