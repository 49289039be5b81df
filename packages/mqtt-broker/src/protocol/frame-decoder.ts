import { assert } from '@robustmq/stdx/assert';
import { decodeAuth, decodeDisconnect, takeAck } from './decode-acks.js';
import { decodeConnect } from './decode-connect.js';
import { malformed, protocolError } from './decode-errors.js';
import { decodePublish, type PublishContext } from './decode-publish.js';
import { type DecodeContext, decodeSubscribe, decodeUnsubscribe } from './decode-subscribe.js';
import { foreignProtocolOf, TLS_HELLO } from './detect-protocol.js';
import { FrameReader, type FrameReaderState } from './frame-reader.js';
import type { PacketReader } from './packet-reader.js';
import { PacketType, type ProtocolVersion, type ServerPacketHandler } from './packets.js';
import { PropertyScope } from './property-rules.js';

export interface FrameDecoderOptions {
  /**
   * Maximum packet size in bytes, including the fixed header. Default 64 MiB, enough for device lists, images and
   * firmware.
   */
  readonly packetBytesMax?: number;
  /**
   * Maximum packet size in bytes before acceptConnect(). It limits the memory that an unauthenticated client can use.
   * Default 64 KiB, enough for a CONNECT with a large token and a will.
   */
  readonly packetBytesMaxBeforeConnect?: number;
  /**
   * Maximum properties per packet. Default 128. Each property allocates an object and is delivered to every subscriber.
   */
  readonly propertyCountMax?: number;
  /**
   * Maximum topic filters per SUBSCRIBE or UNSUBSCRIBE. Default 8,192, which is far more than clients send and uses
   * less than 1 MB.
   */
  readonly filterCountMax?: number;
  /**
   * Maximum bytes that may arrive while paused. Default 2 MiB, more than a socket delivers after a pause. Before
   * acceptConnect() it is capped at four times `packetBytesMaxBeforeConnect`.
   */
  readonly pausedBytesMax?: number;
}

interface ResolvedFrameDecoderOptions extends Required<FrameDecoderOptions> {}

export const PROPERTY_COUNT_MAX = 128;

const DEFAULTS: ResolvedFrameDecoderOptions = {
  packetBytesMax: 64 * 1024 * 1024,
  packetBytesMaxBeforeConnect: 64 * 1024,
  propertyCountMax: PROPERTY_COUNT_MAX,
  filterCountMax: 8192,
  pausedBytesMax: 2 * 1024 * 1024,
};

/** Applies the defaults. Called once per listener, whose connections share the result. */
export function resolveFrameDecoderOptions(options: FrameDecoderOptions = {}): ResolvedFrameDecoderOptions {
  return { ...DEFAULTS, ...options };
}

/** Limits how much of a client's input is decoded at a time. */
export interface DecoderPace {
  /** Called when the packet allowance is used up. Returns a new allowance, or calls pause() and returns 0. */
  morePackets(): number;
  /** Returns whether reading a packet above SMALL_BYTES_MAX may continue. Calls pause() before returning false. */
  mayReadLarge(bytes: number): boolean;
}

/**
 * Decodes the packets from one client. A malformed packet or protocol error throws MqttError once, after which the
 * decoder ignores all input.
 *
 *   decoder.push(chunk)    passes every packet in the chunk to the handler, in order
 *   decoder.pause()        called from a handler: stops after the current packet
 *   decoder.resume()       continues decoding
 */
export class FrameDecoder extends FrameReader {
  readonly #handler: ServerPacketHandler;
  readonly #options: ResolvedFrameDecoderOptions;
  readonly #pace: DecoderPace | undefined;
  #awaitsConnect = true;
  #version: ProtocolVersion | undefined;
  /** The error message for a client that uses a protocol other than MQTT. */
  #foreign: string | undefined;
  #context: PublishContext & DecodeContext = UNCONNECTED;

  /** Without `pace`, all input is decoded immediately. */
  constructor(handler: ServerPacketHandler, options: ResolvedFrameDecoderOptions, pace?: DecoderPace) {
    const packetBytesMax = options.packetBytesMaxBeforeConnect;
    super({ packetBytesMax, pausedBytesMax: Math.min(options.pausedBytesMax, 4 * packetBytesMax) });
    this.#handler = handler;
    this.#options = options;
    this.#pace = pace;
  }

  /** The protocol version for responses. Set as soon as CONNECT specifies it, even if CONNECT is rejected. */
  get version(): ProtocolVersion | undefined {
    return this.#version;
  }

  /** Switches to the full size limits after CONNECT has been accepted. */
  acceptConnect(): void {
    assert(!this.#awaitsConnect, 'admission must follow CONNECT');
    this.limits = { packetBytesMax: this.#options.packetBytesMax, pausedBytesMax: this.#options.pausedBytesMax };
  }

  /** Sets the number of packets to decode before `pace` is consulted again. */
  allow(packets: number): void {
    this.allowance = packets;
  }

  /** MQTT 3.1 and 3.1.1 allow a non-minimal remaining length. */
  protected override acceptSpareBytes(): void {
    if (this.#version === 5) super.acceptSpareBytes();
  }

  protected override moreAllowance(): number {
    if (this.#pace === undefined) return super.moreAllowance();
    const packets = this.#pace.morePackets();
    assert(packets > 0 || this.state === 'paused', 'a decoder without quota must be paused');
    return packets;
  }

  protected override get hasRoom(): boolean {
    return this.#pace !== undefined;
  }

  protected override mayReadLarge(bytes: number): boolean {
    return this.#pace === undefined || this.#pace.mayReadLarge(bytes);
  }

  push(chunk: Buffer): FrameReaderState {
    if (this.#awaitsConnect && (chunk[0] ?? 0) >> 4 !== PacketType.connect)
      this.#foreign = foreignProtocolOf(chunk)?.why;
    return this.pushChunk(chunk);
  }

  resume(): FrameReaderState {
    return this.resumeChunks();
  }

  protected acceptFirstByte(first: number): void {
    const type = first >> 4;
    if (this.#awaitsConnect) {
      if (type !== PacketType.connect)
        throw protocolError(this.#foreign ?? 'the first packet is not CONNECT', 'MQTT-3.1.0-1');
      return; // the flags depend on the version; see #connect
    } else if (type === PacketType.connect) {
      throw protocolError('a second CONNECT on one connection', 'MQTT-3.1.0-2');
    }
    if (type === PacketType.publish) return; // decodePublish checks the flags
    const flags = first & 0x0f;
    if (flags === FLAGS[type]) {
      if (type === PacketType.auth && this.#version !== 5)
        throw malformed('packet type 15 is reserved', 'MQTT311 §2.2.1');
      return;
    }
    if (FLAGS[type] === undefined) throw malformed(`a client does not send packets of type ${type}`, 'MQTT5 §2.1.2');
    // MQTT 3.1 does not require the server to check the flags (§2.1), and some 3.1 clients leave them unset.
    if (this.#version === 3 && type !== PacketType.auth) return;
    if (type === PacketType.auth || !this.#handler.toleratesFlags()) throw wrongFlags(type, flags);
  }

  protected decodePacket(first: number, reader: PacketReader): void {
    const handler = this.#handler;
    switch (first >> 4) {
      case PacketType.publish:
        handler.onPublish(decodePublish(first, reader, this.#context));
        break;
      case PacketType.puback:
      case PacketType.pubrec:
      case PacketType.pubrel:
      case PacketType.pubcomp:
        takeAck(first >> 4, reader, this.#context, handler);
        break;
      default:
        this.#decodeRarePacket(first, reader);
    }
  }

  #decodeRarePacket(first: number, reader: PacketReader): void {
    const handler = this.#handler;
    switch (first >> 4) {
      case PacketType.connect:
        this.#connect(first & 0x0f, reader);
        break;
      case PacketType.subscribe:
        handler.onSubscribe(decodeSubscribe(reader, this.#context));
        break;
      case PacketType.unsubscribe:
        handler.onUnsubscribe(decodeUnsubscribe(reader, this.#context));
        break;
      case PacketType.pingreq:
        reader.expectEnd('PINGREQ');
        handler.onPingreq();
        break;
      case PacketType.disconnect:
        handler.onDisconnect(decodeDisconnect(reader, 'disconnectFromClient', this.#context));
        break;
      default:
        assert(first >> 4 === PacketType.auth, 'other packet types must be rejected earlier', first);
        handler.onAuth(decodeAuth(reader, 'authFromClient', this.#context));
    }
  }

  #connect(flags: number, reader: PacketReader): void {
    const { propertyCountMax, filterCountMax } = this.#options;
    const onVersion = (version: ProtocolVersion) => {
      this.#version = version;
    };
    const handler = this.#handler;
    if (flags === TLS_HELLO.flags && reader.left === TLS_HELLO.bytes)
      throw malformed('it speaks TLS, and this port is for clients without TLS', 'MQTT-3.1.0-1');
    const packet = decodeConnect(reader, { propertyCountMax, onVersion });
    if (flags !== 0 && packet.protocolVersion !== 3 && !handler.toleratesFlags())
      throw wrongFlags(PacketType.connect, flags);
    this.#awaitsConnect = false;
    this.#context = {
      version: packet.protocolVersion,
      place: PropertyScope.publishFromClient,
      propertyCountMax,
      filterCountMax,
      bridge: packet.bridge,
      handler,
    };
    handler.onConnect(packet);
  }
}

function wrongFlags(type: number, flags: number) {
  return malformed(`the flags of packet type ${type} are ${flags}`, 'MQTT-2.1.3-1');
}

/** The valid flags by packet type. Undefined for types that a client must not send. */
const FLAGS: readonly (number | undefined)[] = [
  undefined, // 0 reserved
  0, // CONNECT
  undefined, // CONNACK
  undefined, // PUBLISH: checked separately
  0, // PUBACK
  0, // PUBREC
  2, // PUBREL [MQTT-3.6.1-1]
  0, // PUBCOMP
  2, // SUBSCRIBE [MQTT-3.8.1-1]
  undefined, // SUBACK
  2, // UNSUBSCRIBE [MQTT-3.10.1-1]
  undefined, // UNSUBACK
  0, // PINGREQ
  undefined, // PINGRESP
  0, // DISCONNECT [MQTT-3.14.1-1]
  0, // AUTH [MQTT-3.15.1-1]
];

const UNCONNECTED: PublishContext & DecodeContext = {
  version: 4,
  place: PropertyScope.publishFromClient,
  propertyCountMax: 0,
  filterCountMax: 0,
  bridge: false,
  handler: { toleratesFlags: () => false },
};
