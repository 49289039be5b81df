// A PUBLISH encoded once for many subscribers.
//
//   41 2B | remaining length | topic length, topic | packet id (QoS 1, 2) | properties (MQTT 5) | payload
//
// Subscribers with the same version, QoS and retain flag get the same bytes, except for the packet id and DUP, which
// are at known offsets. A payload above INLINE_PAYLOAD_BYTES_MAX is not part of the frame's head, so that it can be
// written by reference.

import { assert } from '@robustmq/stdx/assert';
import { utf8Bytes, writeUtf8 } from './encode-utf8.js';
import { MqttError } from './errors.js';
import {
  PacketWriter,
  TEXT_BYTES_MAX,
  variableByteIntegerBytes,
  writeMessageProperties,
  writeVariableByteInteger,
} from './packet-writer.js';
import {
  type MessageProperties,
  PacketType,
  type ProtocolVersion,
  type PublishPacket,
  type QoS,
  VARIABLE_BYTE_INTEGER_MAX,
} from './packets.js';

/** Copying up to this size is cheaper than an extra buffer in a vectored write. */
export const INLINE_PAYLOAD_BYTES_MAX = 4096;

export const DUP = 0x08;

/** The location of a frame's head in a buffer. */
export interface FrameLocation {
  readonly source: Buffer;
  readonly start: number;
  readonly headBytes: number;
}

/** The fields that are the same for all subscribers. */
export interface PublishedMessage {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly properties?: MessageProperties | undefined;
}

/** The fields that vary between subscribers. */
export interface PublishShape {
  readonly version: ProtocolVersion;
  readonly qos: QoS;
  readonly retain: boolean;
  /** The identifiers of all matching subscriptions of the receiver [MQTT-3.3.4-3]; MQTT 5 only. */
  readonly subscriptionIdentifiers?: readonly number[] | undefined;
  /** Seconds until the message expires [MQTT-3.3.2-6]; MQTT 5 only. */
  readonly messageExpiryInterval?: number | undefined;
  /** 'bind' sends the topic name with the alias, 'use' the alias alone; MQTT 5 only. */
  readonly topicAlias?: { readonly alias: number; readonly mode: 'bind' | 'use' } | undefined;
}

export class PublishFrame implements FrameLocation {
  /**
   * The buffer that contains the head at `start`. Small frames share a buffer, because a separate Buffer object would
   * use more memory than the frame itself.
   */
  declare readonly source: Buffer;
  declare readonly start: number;
  declare readonly headBytes: number;
  /** The payload, if it is not inlined in the head. */
  declare payload: Buffer | undefined;
  /** The offset of the packet id in the head, or 0 at QoS 0. */
  declare readonly packetIdAt: number;
  declare readonly qos: QoS;

  constructor(place: FrameLocation, payload: Buffer | undefined, packetIdAt: number, qos: QoS) {
    assert((packetIdAt === 0) === (qos === 0), 'only QoS 1 and 2 frames must have a packet id');
    this.source = place.source;
    this.start = place.start;
    this.headBytes = place.headBytes;
    this.payload = payload;
    this.packetIdAt = packetIdAt;
    this.qos = qos;
  }

  /** The packet with packet id 0 and DUP 0, excluding a payload that is not inlined. Immutable. */
  get head(): Buffer {
    return this.source.subarray(this.start, this.start + this.headBytes);
  }

  /**
   * Returns the payload. If it is a view of a larger buffer, returns a copy, because the payload may stay queued in a
   * socket for a long time.
   */
  tightPayload(payload: Buffer): Buffer {
    if (isTight(payload)) return payload;
    this.payload = tightCopy(payload);
    return this.payload;
  }

  /** Returns an equal frame that shares its head's buffer with no other frame. */
  tightCopy(): PublishFrame {
    const place = { source: tightCopy(this.head), start: 0, headBytes: this.headBytes };
    return new PublishFrame(place, this.payload, this.packetIdAt, this.qos);
  }

  /** The total packet length, for comparison with the receiver's Maximum Packet Size. */
  get bytes(): number {
    return this.payload === undefined ? this.headBytes : this.headBytes + this.payload.length;
  }

  /**
   * Copies the head to `target`, fills in the packet id, and returns the position after the head. The caller sets
   * `target[at] |= DUP` for a resend, and writes the payload if it is not inlined.
   */
  copyHead(target: Buffer, at: number, packetId: number): number {
    const { source, start, headBytes, packetIdAt } = this;
    assert(this.packetIdAt === 0 || packetId > 0, 'a packet id is not 0 [MQTT-2.2.1-4]');
    assert(at + headBytes <= target.length, 'the frame must fit in the target');
    source.copy(target, at, start, start + headBytes);
    if (packetIdAt !== 0) {
      target[at + packetIdAt] = packetId >> 8;
      target[at + packetIdAt + 1] = packetId & 0xff;
    }
    return at + headBytes;
  }
}

/** Returns whether a view covers nearly all of its underlying buffer. */
export function isTight(view: Buffer): boolean {
  return view.length * 8 >= view.buffer.byteLength * 7;
}

/**
 * Copies to an unpooled buffer. Buffer.from() would allocate small copies from a pool, which is 64 KiB since Node 24.
 */
export function tightCopy(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}

/** The slab size, as in the Buffer.allocUnsafe() pool. It limits the memory that a long-queued frame retains. */
const SLAB_BYTES = 8192;
let slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
let slabUsed = 0;

const propertyWriter = new PacketWriter();
const NO_PROPERTIES = Buffer.from([0]);

/** Errors: PACKET_TOO_LARGE. */
export function encodePublishFrame(message: PublishedMessage, shape: PublishShape): PublishFrame {
  const { payload } = message;
  const topicName = shape.version === 5 && shape.topicAlias?.mode === 'use' ? '' : message.topicName;
  const topicBytes = utf8Bytes(topicName);
  if (topicBytes > TEXT_BYTES_MAX) throw tooLarge('a topic name', topicBytes, TEXT_BYTES_MAX);
  const properties = shape.version === 5 ? encodeProperties(message.properties, shape) : undefined;
  const propertyBytes = properties === undefined ? 0 : properties.length;
  const idBytes = shape.qos === 0 ? 0 : 2;
  const remaining = 2 + topicBytes + idBytes + propertyBytes + payload.length;
  if (remaining > VARIABLE_BYTE_INTEGER_MAX) throw tooLarge('a PUBLISH', remaining, VARIABLE_BYTE_INTEGER_MAX);
  const inline = payload.length <= INLINE_PAYLOAD_BYTES_MAX;
  const header = 1 + variableByteIntegerBytes(remaining);

  const headBytes = header + remaining - (inline ? 0 : payload.length);
  if (SLAB_BYTES - slabUsed < headBytes) {
    slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, headBytes));
    slabUsed = 0;
  }
  const head = slab;
  const start = slabUsed;
  slabUsed += headBytes;
  head[start] = (PacketType.publish << 4) | (shape.qos << 1) | (shape.retain ? 1 : 0);
  let at = writeVariableByteInteger(head, start + 1, remaining);
  head[at] = topicBytes >> 8;
  head[at + 1] = topicBytes & 0xff;
  at += 2;
  at = writeUtf8(head, at, { text: topicName, bytes: topicBytes });
  const packetIdAt = idBytes === 0 ? 0 : at - start;
  if (idBytes !== 0) {
    head[at] = 0;
    head[at + 1] = 0;
    at += 2;
  }
  assert(at + propertyBytes + (inline ? payload.length : 0) === start + headBytes, 'the encoded size must match');
  if (properties !== undefined) head.set(properties, at);
  if (inline) head.set(payload, at + propertyBytes);
  return new PublishFrame({ source: head, start, headBytes }, inline ? undefined : payload, packetIdAt, shape.qos);
}

/** Returns the error for a length that MQTT cannot encode. */
export function tooLarge(what: string, bytes: number, bytesMax: number): MqttError {
  return new MqttError('PACKET_TOO_LARGE', `${what} of ${bytes} bytes exceeds the ${bytesMax} that MQTT allows`);
}

/** Encodes a frame for a single receiver, or for a client to send. */
export function frameOfPacket(packet: PublishPacket, version: ProtocolVersion): PublishFrame {
  const { topicAlias, messageExpiryInterval, subscriptionIdentifiers } = packet.properties ?? {};
  const mode = packet.topicName === '' ? 'use' : 'bind';
  return encodePublishFrame(packet, {
    version,
    qos: packet.qos,
    retain: packet.retain,
    subscriptionIdentifiers,
    messageExpiryInterval,
    topicAlias: topicAlias === undefined ? undefined : { alias: topicAlias, mode },
  });
}

/** Encodes a complete PUBLISH into one buffer, for a single receiver or for a client to send. */
export function encodePublish(packet: PublishPacket, version: ProtocolVersion): Buffer {
  const frame = frameOfPacket(packet, version);
  const bytes = Buffer.allocUnsafe(frame.bytes);
  const at = frame.copyHead(bytes, 0, packet.packetId);
  if (packet.dup) bytes[0] = (bytes[0] ?? 0) | DUP;
  if (frame.payload !== undefined) bytes.set(frame.payload, at);
  return bytes;
}

/** Encodes an explicit list of properties, so that no other property of the publisher reaches a subscriber. */
function encodeProperties(message: MessageProperties | undefined, shape: PublishShape): Buffer {
  const { subscriptionIdentifiers, messageExpiryInterval, topicAlias } = shape;
  const plain =
    subscriptionIdentifiers === undefined && messageExpiryInterval === undefined && topicAlias === undefined;
  if (message === undefined && plain) return NO_PROPERTIES;
  const writer = propertyWriter.begin();
  const lengthAt = writer.openProperties();
  if (message !== undefined) writeMessageProperties(writer, message);
  if (messageExpiryInterval !== undefined) writer.u8(2).u32(messageExpiryInterval);
  if (subscriptionIdentifiers !== undefined) {
    for (const identifier of subscriptionIdentifiers) writer.u8(11).variableByteInteger(identifier);
  }
  if (topicAlias !== undefined) writer.u8(35).u16(topicAlias.alias);
  writer.closeProperties(lengthAt);
  return writer.body();
}

/** A frame is ordered relative to those of its publisher and of its topic. One with the RETAIN flag is relative to all. */
export type FrameOrigin = { readonly publisherId: string; readonly topicName: string } | 'retained';

/** Copies the fields, so that a waiting frame does not keep its message in memory. */
export const originOf = (
  { publisherId, topicName }: Exclude<FrameOrigin, 'retained'>,
  { retain }: { readonly retain: boolean },
): FrameOrigin => (retain ? 'retained' : { publisherId, topicName });
