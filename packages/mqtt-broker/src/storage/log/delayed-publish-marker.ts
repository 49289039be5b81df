// Encodes the marker that replaces a delayed QoS 2 message after it is published. The broker that accepted the message
// may not have recorded the PUBLISH packet in its session log. With the marker, the session's next broker can still
// detect a resend of the packet.
//
// The marker is a stored message with an empty topic. Its payload is the original offset, in eight bytes.

import { encodeStoredMessage, type PacketOrigin, type StoredMessage } from './stored-message.js';

export function encodePublishedMark(
  message: StoredMessage,
  from: { readonly offset: number; readonly origin: PacketOrigin },
): Buffer {
  const { publisherId, publishedAtMs } = message;
  const payload = Buffer.allocUnsafe(8);
  payload.writeBigUInt64BE(BigInt(from.offset));
  const mark = {
    topicName: '',
    payload,
    qos: 2,
    retain: false,
    properties: undefined,
    expiresAtMs: undefined,
  } as const;
  return encodeStoredMessage({ ...mark, publisherId, publishedAtMs }, from.origin);
}

/** Returns the original offset from a marker, or undefined for an ordinary message. */
export function offsetOfPublished({ topicName, payload }: StoredMessage): number | undefined {
  return topicName === '' && payload.length === 8 ? Number(payload.readBigUInt64BE()) : undefined;
}
