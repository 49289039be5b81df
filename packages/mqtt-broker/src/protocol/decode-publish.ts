// PUBLISH (MQTT5 §3.3): topic name, packet id above QoS 0, properties in MQTT 5, payload.

import { assert } from '@robustmq/stdx/assert';
import { decodeProperties } from './decode-properties.js';
import { malformed, protocolError } from './malformed.js';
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
import type { PropertyPlace } from './property-rules.js';
import { INLINE_PAYLOAD_BYTES_MAX, PublishFrame, type PublishShape } from './publish-frame.js';
import { readTopicName } from './topic-names.js';

/**
 * A PUBLISH. All have one shape, so that the code that handles them stays monomorphic. On the per-message path, fields
 * are `declare`d, because V8 would otherwise initialize each of them to undefined first.
 */
class DecodedPublish implements PublishPacket {
  declare readonly topicName: string;
  declare readonly payload: Buffer;
  declare readonly qos: QoS;
  declare readonly retain: boolean;
  declare readonly dup: boolean;
  declare readonly packetId: PacketId;
  declare readonly properties: Properties | undefined;
  // The packet as it came. What is private is not part of a copy, which may have another topic name or payload.
  /** The first byte of the packet; 0 where the packet has properties. */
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
    this.qos = ((first >> 1) & 3) as QoS; // 3 was refused
    this.retain = (first & 1) !== 0;
    this.dup = (first & 8) !== 0;
    this.packetId = head.packetId;
    this.properties = head.properties;
  }

  /**
   * The packet as it came, for a receiver that gets equal bytes but for the packet id: then it need not be encoded.
   * Undefined for any other packet, and for a large one, which would be written by reference and keep all that was read
   * with it.
   */
  static frameOf(packet: PublishPacket, { version, qos, retain }: PublishShape): PublishFrame | undefined {
    if (!(#first in packet) || packet.properties !== undefined) return undefined;
    // A program that is asked for permission may have given it others.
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
  readonly place: typeof PropertyPlace.publishFromClient | typeof PropertyPlace.publishFromServer;
  readonly propertyCountMax: number;
  readonly handler: Pick<ServerPacketHandler, 'toleratesFlags'>;
}

// Filled and read again within one call.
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
  // in MQTT 3.1 the flag just does not apply to QoS 0 (§2.1)
  if (qos === 0 && (first & 8) !== 0 && context.version !== 3 && !context.handler.toleratesFlags())
    throw malformed('DUP is set on a QoS 0 PUBLISH', 'MQTT-3.3.1-2');

  head.source = reader.buffer;
  head.start = reader.at - 1 - variableByteIntegerBytes(reader.left);
  assert(reader.buffer[head.start] === first, 'a packet is decoded behind its fixed header');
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
    // Most messages carry none: one zero byte.
    if (reader.at < reader.end && reader.buffer[reader.at] === 0) reader.at++;
    else head.properties = decodeProperties(reader, context.place, context.propertyCountMax);
  }
  if (head.topicName === '' && head.properties?.topicAlias === undefined) {
    if (context.version !== 5) throw malformed('the topic name is empty', 'MQTT311-4.7.3-1');
    throw protocolError('the topic name is empty and there is no topic alias', 'MQTT5 §3.3.2.1');
  }
  return new DecodedPublish(first, head, reader.rest());
}
