// Decodes PUBLISH (MQTT5 §3.3): topic name, packet id for QoS 1 and 2, properties in MQTT 5, and payload.

import { assert } from '@robustmq/stdx/assert';
import { malformed, protocolError } from './decode-errors.js';
import { decodeProperties } from './decode-properties.js';
import { readTopicName } from './decode-topic-name.js';
import type { PacketReader } from './packet-reader.js';
import { variableByteIntegerBytes } from './packet-writer.js';
import {
  type PacketId,
  PacketType,
  type Properties,
  type PublishPacket,
  type QoS,
  type ServerPacketHandler,
} from './packets.js';
import type { PropertyScope } from './property-rules.js';
import { INLINE_PAYLOAD_BYTES_MAX, PublishFrame, type PublishShape } from './publish-frame.js';

/**
 * A decoded PUBLISH. All instances have the same shape, so that handlers stay monomorphic. Fields are `declare`d
 * because V8 would otherwise initialize each to undefined first, on the hot path.
 */
class DecodedPublish implements PublishPacket {
  declare readonly topicName: string;
  declare readonly payload: Buffer;
  declare readonly qos: QoS;
  declare readonly retain: boolean;
  declare readonly dup: boolean;
  declare readonly packetId: PacketId;
  declare readonly properties: Properties | undefined;
  // The private fields describe the packet as received. A copy, which may have a different topic name or payload, does
  // not inherit them.
  /** The first byte of the packet, or 0 if the packet has properties. */
  readonly #first: number;
  readonly #source: Buffer;
  readonly #start: number;
  readonly #bytes: number;
  readonly #version: number;
  readonly #topicName: string;
  readonly #payload: Buffer;

  constructor(first: number, head: PublishHead, payload: Buffer) {
    this.#first = head.properties === undefined ? first : 0;
    this.#source = head.source;
    this.#start = head.start;
    this.#bytes = head.bytes;
    this.#version = head.version;
    this.#topicName = head.topicName;
    this.#payload = payload;
    this.topicName = head.topicName;
    this.payload = payload;
    this.qos = ((first >> 1) & 3) as QoS; // 3 was rejected
    this.retain = (first & 1) !== 0;
    this.dup = (first & 8) !== 0;
    this.packetId = head.packetId;
    this.properties = head.properties;
  }

  /**
   * Returns the received bytes as a frame, which avoids encoding. This works only if the subscriber's packet would
   * differ in nothing but the packet id; otherwise returns undefined. Also returns undefined for a large packet, which
   * would be written by reference and would retain the whole read buffer.
   */
  static frameOf(packet: PublishPacket, { version, qos, retain }: PublishShape): PublishFrame | undefined {
    if (!(#first in packet) || packet.properties !== undefined) return undefined;
    // An authorization hook may have replaced the topic name or payload.
    const { topicName, payload } = packet;
    if (payload !== packet.#payload || topicName !== packet.#topicName) return undefined;
    const headBytes = packet.#bytes;
    const first = (PacketType.publish << 4) | (qos << 1) | (retain ? 1 : 0);
    const isSame = packet.#first === first && (packet.#version === 5) === (version === 5);
    if (!isSame || headBytes >= INLINE_PAYLOAD_BYTES_MAX) return undefined;
    const noProperties = version === 5 ? 1 : 0;
    const packetIdAt = qos === 0 ? 0 : headBytes - payload.length - noProperties - 2;
    return new PublishFrame({ source: packet.#source, start: packet.#start, headBytes }, undefined, packetIdAt, qos);
  }
}

export const receivedFrame = DecodedPublish.frameOf;

interface PublishHead {
  source: Buffer;
  start: number;
  bytes: number;
  version: number;
  topicName: string;
  packetId: number;
  properties: Properties | undefined;
}

export interface PublishContext {
  readonly version: number;
  readonly place: typeof PropertyScope.publishFromClient | typeof PropertyScope.publishFromServer;
  readonly propertyCountMax: number;
  readonly handler: Pick<ServerPacketHandler, 'toleratesFlags'>;
}

// Scratch object, reused by every decodePublish() call.
const head: PublishHead = {
  source: Buffer.alloc(0),
  start: 0,
  bytes: 0,
  version: 4,
  topicName: '',
  packetId: 0,
  properties: undefined,
};

export function decodePublish(first: number, reader: PacketReader, context: PublishContext): PublishPacket {
  const qos = (first >> 1) & 3;
  if (qos === 3) throw malformed('the QoS of a PUBLISH is 3', 'MQTT-3.3.1-4');
  // MQTT 3.1 ignores DUP at QoS 0 (§2.1).
  if (qos === 0 && (first & 8) !== 0 && context.version !== 3 && !context.handler.toleratesFlags())
    throw malformed('DUP is set on a QoS 0 PUBLISH', 'MQTT-3.3.1-2');

  head.source = reader.buffer;
  head.start = reader.at - 1 - variableByteIntegerBytes(reader.left);
  assert(reader.buffer[head.start] === first, 'the fixed header must precede the packet');
  head.bytes = reader.end - head.start;
  head.version = context.version;
  head.topicName = readTopicName(reader);
  head.packetId = 0;
  if (qos > 0) {
    head.packetId = reader.u16('the packet identifier');
    if (head.packetId === 0) throw protocolError('the packet identifier is 0', 'MQTT-2.2.1-3');
  }
  head.properties = undefined;
  if (context.version === 5) {
    // Fast path: most messages have no properties, which is one zero byte.
    if (reader.at < reader.end && reader.buffer[reader.at] === 0) reader.at++;
    else head.properties = decodeProperties(reader, context.place, context.propertyCountMax);
  }
  if (head.topicName === '' && head.properties?.topicAlias === undefined) {
    if (context.version !== 5) throw malformed('the topic name is empty', 'MQTT311-4.7.3-1');
    throw protocolError('the topic name is empty and there is no topic alias', 'MQTT5 §3.3.2.1');
  }
  return new DecodedPublish(first, head, reader.rest());
}
