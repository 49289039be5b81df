// A zero-copy codec for a protobuf message whose only field is `bytes frame = 1`. It is compatible with any protobuf
// implementation.
//
//   0  u8   0x0a: field 1, bytes
//   1  5 B  the length of the frame as a varint, padded to five bytes
//   6       the frame

import { assert } from '@robustmq/stdx/assert';

export const MESSAGE_HEADER_BYTES = 6;
const FIELD = 0x0a;
const VARINT_BYTES_MAX = 5;

/** Writes the header into the first bytes of a message. The frame must be complete. */
export function sealMessage(message: Buffer): Buffer {
  assert(message.length >= MESSAGE_HEADER_BYTES, 'the message has space for its header');
  let length = message.length - MESSAGE_HEADER_BYTES;
  message[0] = FIELD;
  for (let i = 1; i < MESSAGE_HEADER_BYTES; i++) {
    message[i] = (length & 0x7f) | (i === VARINT_BYTES_MAX ? 0 : 0x80);
    length >>>= 7;
  }
  assert(length === 0, 'the message length fits into five bytes');
  return message;
}

/** Returns a view of the message's frame. Throws RangeError unless the message is exactly that one field. */
export function openMessage(message: Buffer): Buffer {
  if (message.length === 0) return message; // protobuf omits an empty field
  let length = 0;
  for (let i = 1; i <= VARINT_BYTES_MAX && message[0] === FIELD; i++) {
    const byte = message[i] ?? 0x80;
    length += (byte & 0x7f) * 2 ** (7 * (i - 1));
    if (byte >= 0x80) continue;
    if (message.length - i - 1 !== length) break;
    return message.subarray(i + 1);
  }
  throw new RangeError('the message is not a single bytes field');
}
