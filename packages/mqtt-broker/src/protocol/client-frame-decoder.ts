import { assert } from '@robustmq/stdx/assert';
import { decodeAuth, decodeDisconnect, decodeSubscriptionAck, takeAck } from './decode-acks.js';
import { checkAuthentication } from './decode-connect.js';
import { malformed, protocolError } from './decode-errors.js';
import { decodeProperties } from './decode-properties.js';
import { decodePublish, type PublishContext } from './decode-publish.js';
import type { DecodeContext } from './decode-subscribe.js';
import { MqttError } from './errors.js';
import { FrameReader, type FrameReaderState } from './frame-reader.js';
import type { PacketReader } from './packet-reader.js';
import {
  type ClientPacketHandler,
  type ConnackPacket,
  PacketType,
  type ProtocolVersion,
  type PublishPacket,
  VARIABLE_BYTE_INTEGER_MAX,
} from './packets.js';
import { PropertyScope } from './property-rules.js';
import { ALLOWED_REASON_CODES, type ReasonCode, reasonOfReturnCode } from './reason-codes.js';

const LIMITS = { packetBytesMax: 268_435_460, pausedBytesMax: 64 * 1024 * 1024 } as const;
assert(LIMITS.packetBytesMax === 5 + VARIABLE_BYTE_INTEGER_MAX, 'the limit must allow the largest MQTT packet');
const PROPERTY_COUNT_MAX = 65_535;

/**
 * Decodes packets from a server, for the load generator, bridges and tests. It is as strict as FrameDecoder but lacks
 * its limits, because a client chooses its server.
 */
export class ClientFrameDecoder extends FrameReader {
  readonly #handler: ClientPacketHandler;
  readonly #context: PublishContext & DecodeContext;

  constructor(handler: ClientPacketHandler, version: ProtocolVersion) {
    super(LIMITS);
    this.#handler = handler;
    this.#context = {
      version,
      place: PropertyScope.publishFromServer,
      propertyCountMax: PROPERTY_COUNT_MAX,
      filterCountMax: 0,
      bridge: false,
      handler: { toleratesFlags: () => false },
    };
  }

  push(chunk: Buffer): FrameReaderState {
    return this.pushChunk(chunk);
  }

  resume(): FrameReaderState {
    return this.resumeChunks();
  }

  protected acceptFirstByte(first: number): void {
    const type = first >> 4;
    if (type === PacketType.publish) return; // decodePublish checks the flags
    const known = FLAGS[type];
    if (known === undefined || (type === PacketType.auth && this.#context.version !== 5)) {
      throw malformed(`a server does not send packets of type ${type}`, 'MQTT5 §2.1.2');
    }
    if ((first & 0x0f) !== known)
      throw malformed(`the flags of packet type ${type} are ${first & 0x0f}`, 'MQTT-2.1.3-1');
  }

  protected decodePacket(first: number, reader: PacketReader): void {
    const handler = this.#handler;
    switch (first >> 4) {
      case PacketType.publish:
        this.#decodePublish(first, reader);
        break;
      case PacketType.puback:
      case PacketType.pubrec:
      case PacketType.pubrel:
      case PacketType.pubcomp:
        takeAck(first >> 4, reader, this.#context, handler);
        break;
      default:
        this.#decodeRarePacket(first >> 4, reader);
    }
  }

  #decodePublish(first: number, reader: PacketReader): void {
    const { at, end } = reader;
    let packet: PublishPacket;
    try {
      packet = decodePublish(first, reader, this.#context);
    } catch (error) {
      const qos = (first >> 1) & 3;
      if (this.#handler.onUnreadablePublish === undefined || !(error instanceof MqttError) || qos > 1) throw error;
      Object.assign(reader, { at, end });
      const topicName = reader.binary('the topic name').toString();
      const packetId = qos === 0 ? 0 : reader.u16('the packet identifier');
      if (qos > 0 && packetId === 0) throw error;
      this.#handler.onUnreadablePublish({ topicName, qos: qos === 0 ? 0 : 1, packetId, why: error.message });
      return;
    }
    this.#handler.onPublish(packet);
  }

  #decodeRarePacket(type: number, reader: PacketReader): void {
    const handler = this.#handler;
    switch (type) {
      case PacketType.connack:
        handler.onConnack(decodeConnack(reader, this.#context));
        break;
      case PacketType.suback:
        handler.onSuback(decodeSubscriptionAck(reader, 'suback', this.#context));
        break;
      case PacketType.unsuback:
        handler.onUnsuback(decodeSubscriptionAck(reader, 'unsuback', this.#context));
        break;
      case PacketType.pingresp:
        reader.expectEnd('PINGRESP');
        handler.onPingresp();
        break;
      case PacketType.disconnect:
        handler.onDisconnect(decodeDisconnect(reader, 'disconnectFromServer', this.#context));
        break;
      default:
        assert(type === PacketType.auth, 'other packet types must be rejected earlier', type);
        handler.onAuth(decodeAuth(reader, 'authFromServer', this.#context));
    }
  }
}

/** The valid flags by packet type. Undefined for types that a server must not send. */
const FLAGS: readonly (number | undefined)[] = Array.from({ length: 16 }, (_, type) => {
  switch (type) {
    case PacketType.pubrel:
      return 2;
    case PacketType.connack:
    case PacketType.puback:
    case PacketType.pubrec:
    case PacketType.pubcomp:
    case PacketType.suback:
    case PacketType.unsuback:
    case PacketType.pingresp:
    case PacketType.disconnect:
    case PacketType.auth:
      return 0;
    default:
      return undefined;
  }
});

/** Decodes CONNACK (§3.2): session present, a code and, in MQTT 5, properties. */
function decodeConnack(reader: PacketReader, context: DecodeContext): ConnackPacket {
  const flags = reader.u8('the acknowledge flags');
  if (flags > 1) throw malformed('reserved bits of the acknowledge flags are set', 'MQTT-3.2.2-1');
  const code = reader.u8('the reason code');
  if (context.version !== 5) {
    reader.expectEnd('CONNACK');
    if (code > 5) throw protocolError(`return code ${code} is reserved`, 'MQTT311 §3.2.2.3');
    return { sessionPresent: flags === 1, reasonCode: reasonOfReturnCode(code), properties: undefined };
  }
  if (!ALLOWED_REASON_CODES.connack.has(code)) {
    throw protocolError(`CONNACK does not carry reason code 0x${code.toString(16)}`, 'MQTT-3.2.2-8');
  }
  const properties = decodeProperties(reader, PropertyScope.connack, context.propertyCountMax);
  checkAuthentication(properties, 'MQTT5 §3.2.2.3.18');
  reader.expectEnd('CONNACK');
  return { sessionPresent: flags === 1, reasonCode: code as ReasonCode, properties }; // checked above
}
