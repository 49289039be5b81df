// Encodes and decodes the messages that one broker sends to another.

import { MqttError } from '../protocol/errors.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { StoredAt } from '../storage/log/message-position.js';
import { encodeStoredMessage } from '../storage/log/stored-message.js';
import { type BrokerFrame, encodeFrame, FrameType } from './inter-broker-wire-format.js';
import { decodeOnce, encodeOnce } from './message-deduplicator.js';

export interface PeerMessage {
  /** The log position of a stored QoS 1 or 2 message, which some subscribers read from the log. */
  readonly at: StoredAt | undefined;
  /** Identifies a message that another broker may already have sent (message-deduplicator.ts). */
  readonly producerId?: string | undefined;
}

const POSITION_BYTES = 12;
const MESSAGE_FRAMES: readonly number[] = [
  FrameType.message,
  FrameType.stored,
  FrameType.unstored,
  FrameType.once,
  FrameType.storedOnce,
];

export const isMessageFrame = ({ type }: BrokerFrame): boolean => MESSAGE_FRAMES.includes(type);

export function encodeMessageFrame(message: OutgoingMessage, { at, producerId }: PeerMessage): Buffer {
  const stored = encodeStoredMessage(message);
  const content = producerId === undefined ? stored : encodeOnce(producerId, stored);
  if (at === undefined) {
    const unstored = message.qos === 0 ? FrameType.message : FrameType.unstored;
    return encodeFrame(producerId === undefined ? unstored : FrameType.once, content);
  }
  const position = Buffer.allocUnsafe(POSITION_BYTES);
  position.writeUInt32BE(at.shard, 0);
  position.writeBigUInt64BE(BigInt(at.offset), 4);
  return encodeFrame(producerId === undefined ? FrameType.stored : FrameType.storedOnce, position, content);
}

/**
 * Decodes a message frame. `stored` is a view of the frame, in the format of stored-message.ts. Errors:
 * PROTOCOL_ERROR.
 */
export function decodeMessageFrame({ type, content }: BrokerFrame): PeerMessage & { readonly stored: Buffer } {
  const isStored = type === FrameType.stored || type === FrameType.storedOnce;
  if (isStored && content.length < POSITION_BYTES)
    throw new MqttError('PROTOCOL_ERROR', 'a peer sent a stored message without its position');
  const at = isStored ? { shard: content.readUInt32BE(0), offset: Number(content.readBigUInt64BE(4)) } : undefined;
  const rest = isStored ? content.subarray(POSITION_BYTES) : content;
  if (type !== FrameType.once && type !== FrameType.storedOnce) return { at, stored: rest };
  return { at, ...decodeOnce(rest) };
}
