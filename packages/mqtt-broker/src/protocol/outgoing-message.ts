import { assert } from '@robustmq/stdx/assert';
import { receivedFrame } from './decode-publish.js';
import type { Message } from './message.js';
import type { MessageProperties, ProtocolVersion, PublishPacket, QoS } from './packets.js';
import {
  encodePublishFrame,
  INLINE_PAYLOAD_BYTES_MAX,
  isTight,
  type PublishFrame,
  type PublishShape,
} from './publish-frame.js';

/** How one subscriber wants it: what a frame depends on besides the message. */
export interface FrameShape {
  readonly version: ProtocolVersion;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly identifiers: readonly number[] | undefined;
}

/**
 * A message on its way out, encoded at most once for all who get it alike.
 *
 * The remaining lifetime is fixed when the first frame is made: an OutgoingMessage lives for a turn, or is
 * told the time again with ageTo().
 */
export class OutgoingMessage implements Message {
  declare readonly topicName: string;
  declare payload: Buffer;
  declare readonly qos: QoS;
  declare readonly retain: boolean;
  declare properties: MessageProperties | undefined;
  declare readonly publisherId: string;
  declare publishedAtMs: number;
  declare readonly expiresAtMs: number | undefined;
  /** The id of the packet that brought the message at QoS 1 or 2, otherwise 0. */
  declare readonly packetId: number;
  #memory: 'chunk' | 'lent' | 'own';
  /** The packet that brought the message, while its chunk is there: most receivers get equal bytes. */
  #packet: PublishPacket | undefined;
  #expirySeconds: number | undefined;
  /** Nearly every message has one shape; the second and later ones go into the map. */
  #firstShape = -1;
  #firstFrame: PublishFrame | undefined;
  #otherFrames: Map<number, PublishFrame> | undefined;

  /**
   * `chunk`: the payload is a view of what was read from a socket or from storage, and holds all of it. `lent`: others
   * may change it after this turn.
   */
  constructor(fields: Message, nowMs: number, memory: 'chunk' | 'lent' | 'own', packet?: PublishPacket) {
    this.#memory = memory;
    this.#packet = packet;
    this.packetId = packet === undefined ? 0 : packet.packetId;
    this.topicName = fields.topicName;
    this.payload = fields.payload;
    this.qos = fields.qos;
    this.retain = fields.retain;
    this.properties = fields.properties;
    this.publisherId = fields.publisherId;
    this.publishedAtMs = fields.publishedAtMs;
    this.expiresAtMs = fields.expiresAtMs;
    this.#expirySeconds = fields.expiresAtMs === undefined ? undefined : remainingSeconds(fields.expiresAtMs, nowMs);
  }

  /** Bytes that the message holds while it waits. */
  get heldBytes(): number {
    return this.topicName.length + this.payload.length + (this.properties === undefined ? 0 : sizeOf(this.properties));
  }

  isExpiredAt(nowMs: number): boolean {
    return this.expiresAtMs !== undefined && nowMs >= this.expiresAtMs;
  }

  /** The message as one client is to get it. */
  changed(change: Partial<Pick<Message, 'topicName' | 'payload' | 'retain' | 'properties'>>): OutgoingMessage {
    const changed = new OutgoingMessage({ ...this, ...change }, 0, this.#memory);
    changed.#expirySeconds = this.#expirySeconds;
    return changed;
  }

  /** Sets the time at which a kept message was published. */
  stamp(nowMs: number): void {
    this.publishedAtMs = nowMs;
  }

  /** Rewrites what is left of the lifetime [MQTT-3.3.2-6]; to be called before frames are made in a later turn. */
  ageTo(nowMs: number): void {
    if (this.expiresAtMs === undefined) return;
    const left = remainingSeconds(this.expiresAtMs, nowMs);
    if (left === this.#expirySeconds) return;
    this.#expirySeconds = left;
    this.#forgetFrames();
  }

  #forgetFrames(): void {
    this.#firstShape = -1;
    this.#firstFrame = undefined;
    this.#otherFrames = undefined;
  }

  /** Makes it independent of the chunk it was read from: to be called before it outlives the turn. */
  own(): void {
    if (this.#memory === 'own') return;
    if (this.#memory === 'lent' || !isTight(this.payload)) this.payload = Buffer.from(this.payload);
    this.#leaveChunk();
  }

  /**
   * Does what `own()` does for a message that was encoded for storage: it goes on with the copy of its payload at the
   * end of `stored`.
   */
  ownFrom(stored: Buffer): void {
    if (this.#memory === 'own') return;
    assert(stored.length >= this.payload.length, 'what was encoded for storage ends with the payload');
    this.payload = stored.subarray(stored.length - this.payload.length);
    this.#leaveChunk();
  }

  #leaveChunk(): void {
    // a frame may be the packet itself, or have the payload there
    if (this.#packet !== undefined || this.payload.length > INLINE_PAYLOAD_BYTES_MAX) this.#forgetFrames();
    this.#packet = undefined;
    const correlationData = this.properties?.correlationData;
    if (correlationData) this.properties = { ...this.properties, correlationData: Buffer.from(correlationData) };
    this.#memory = 'own';
  }

  frame(shape: FrameShape): PublishFrame {
    if (shape.identifiers !== undefined) return this.#encode(shape);
    const key = (shape.version === 5 ? 8 : 0) | (shape.qos << 1) | (shape.retain ? 1 : 0);
    if (key === this.#firstShape) return this.#firstFrame as PublishFrame; // set together with the shape
    if (this.#firstShape === -1) {
      this.#firstShape = key;
      const received = this.#packet === undefined ? undefined : receivedFrame(this.#packet, shape);
      this.#firstFrame = received ?? this.#encode(shape);
      return this.#firstFrame;
    }
    this.#otherFrames ??= new Map();
    const known = this.#otherFrames.get(key);
    if (known) return known;
    const frame = this.#encode(shape);
    this.#otherFrames.set(key, frame);
    return frame;
  }

  /** A frame for one client alone: other clients do not have its topic aliases. */
  aliasedFrame(shape: FrameShape, topicAlias: NonNullable<PublishShape['topicAlias']>): PublishFrame {
    assert(shape.version === 5, 'MQTT 3 has no topic aliases');
    assert(topicAlias.alias > 0, 'a topic alias is not 0 [MQTT-3.3.2-8]');
    return this.#encode(shape, topicAlias);
  }

  #encode({ version, qos, retain, identifiers }: FrameShape, topicAlias?: PublishShape['topicAlias']): PublishFrame {
    return encodePublishFrame(this, {
      topicAlias,
      version,
      qos,
      retain,
      subscriptionIdentifiers: identifiers,
      messageExpiryInterval: this.#expirySeconds,
    });
  }
}

/** Rounded up: a message that is not expired has at least a second left on the wire. */
function remainingSeconds(expiresAtMs: number, nowMs: number): number {
  return Math.max(0, Math.ceil((expiresAtMs - nowMs) / 1000));
}

/** Characters and bytes of the properties that a client may make as long as it likes. */
function sizeOf({ userProperties, correlationData, responseTopic, contentType }: MessageProperties): number {
  let bytes = (correlationData?.length ?? 0) + (responseTopic?.length ?? 0) + (contentType?.length ?? 0);
  for (const [name, value] of userProperties ?? []) bytes += name.length + value.length;
  return bytes;
}
