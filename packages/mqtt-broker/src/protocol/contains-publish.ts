import { TLS_HELLO } from './detect-protocol.js';

/** Packet types, which are the high four bits of a packet's first byte. */
const CONNECT = 1;
const PUBLISH = 3;
const LENGTH_BYTES_MAX = 4;
/** Bounds the work for bytes that nobody has validated. */
const PACKETS_MAX = 16;

/**
 * Returns whether the first bytes of a connection are a CONNECT that a PUBLISH follows. Such a client may close its
 * socket without waiting for CONNACK, and still expects its message to be published.
 */
export function containsPublish(bytes: Buffer): boolean {
  // The decoder can accept a CONNECT with flags, so the first byte alone does not rule out TLS.
  const first = bytes[0] ?? 0;
  if (first >> 4 !== CONNECT || ((first & 0x0f) === TLS_HELLO.flags && bytes[1] === TLS_HELLO.bytes)) return false;
  for (let at = 0, packets = 0; at < bytes.length && packets < PACKETS_MAX; packets++) {
    if (bytes.readUInt8(at++) >> 4 === PUBLISH) return true;
    // Skip the packet. Its remaining length is a variable byte integer.
    let length = 0;
    for (let digit = 0; digit < LENGTH_BYTES_MAX; digit++) {
      const byte = bytes[at++] ?? 0;
      length += (byte & 0x7f) << (7 * digit);
      if (byte < 0x80) break;
    }
    at += length;
  }
  return false;
}
