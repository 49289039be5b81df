// The rules of PUBLISH and PUBACK that a client's messages and requests share.

import { MqttError } from '../../protocol/errors.js';
import type { ConnackPacket, Properties, PublishPacket } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { hasUserProperty, UNSTORED_PROPERTY } from '../../protocol/worker-protocol.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import type { ServerConnection } from './server-connector.js';

/** Packet id 65,535 is reserved for SUBSCRIBE and UNSUBSCRIBE. */
const PACKET_ID_MAX = 65_534;
/** How long to wait for an acknowledgement. Longer than a quota can delay a message, which is half the keep alive. */
export const STALL_MS_MAX = 40_000;

/** Returns the number of messages that may be in flight. */
export const windowOf = ({ properties }: ConnackPacket): number =>
  Math.min(properties?.receiveMaximum ?? PACKET_ID_MAX, PACKET_ID_MAX);

/** The window leaves an id free. */
export function nextPacketId(last: number, inflight: ReadonlyMap<number, unknown>): number {
  let next = last;
  do next = (next % PACKET_ID_MAX) + 1;
  while (inflight.has(next));
  return next;
}

export function wirePacketOf(message: LocalMessage): Omit<PublishPacket, 'packetId'> {
  const { topicName, payload, qos, retain, properties, messageExpiryInterval } = message;
  const hasProperties = (properties ?? messageExpiryInterval) !== undefined;
  return {
    topicName,
    payload,
    qos,
    retain,
    dup: false,
    properties: hasProperties
      ? { ...properties, ...(messageExpiryInterval !== undefined && { messageExpiryInterval }) }
      : undefined,
  };
}

export const tooLarge = ({ packetBytesMax }: ServerConnection): MqttError =>
  new MqttError('PACKET_TOO_LARGE', `the message exceeds the server's maximum packet size of ${packetBytesMax} bytes`);

/** Whether a PUBACK may report failed storage. Full or overloaded storage has the reason code of a quota. */
export const leavesOutcomeUnknown = (reasonCode: ReasonCode, properties: Properties | undefined): boolean =>
  reasonCode === ReasonCode.unspecifiedError ||
  reasonCode === ReasonCode.implementationSpecificError ||
  (reasonCode === ReasonCode.quotaExceeded && !hasUserProperty(properties, UNSTORED_PROPERTY));
