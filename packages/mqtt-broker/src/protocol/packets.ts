// Types of the MQTT packets.
//
// One type covers all three protocol versions. MQTT 5 fields are optional, and reason codes are always MQTT 5 codes
// (see reason-codes.ts for the mapping). Packets are plain values that reference no socket, session or clock.

import type { ReasonCode } from './reason-codes.js';

/** The protocol level on the wire: 3 is MQTT 3.1, 4 is MQTT 3.1.1, 5 is MQTT 5.0. */
export type ProtocolVersion = 3 | 4 | 5;

export type QoS = 0 | 1 | 2;

/** 1 to 65535, or 0 in a QoS 0 PUBLISH, which has no packet id. */
export type PacketId = number;

/** Name-value pairs in wire order. Names may repeat [MQTT-3.3.2-18]. */
export type UserProperties = readonly (readonly [name: string, value: string])[];

/**
 * All MQTT 5 properties (§2.2.2.2). Intervals are in seconds and sizes in bytes. The decoder accepts only the
 * properties that property-rules.ts allows for the packet type.
 */
export interface Properties {
  readonly payloadFormatIndicator?: 0 | 1;
  readonly messageExpiryInterval?: number;
  readonly contentType?: string;
  readonly responseTopic?: string;
  readonly correlationData?: Buffer;
  /** One for each matching subscription in a delivered PUBLISH, exactly one in SUBSCRIBE. */
  readonly subscriptionIdentifiers?: readonly number[];
  readonly sessionExpiryInterval?: number;
  readonly assignedClientIdentifier?: string;
  readonly serverKeepAlive?: number;
  readonly authenticationMethod?: string;
  readonly authenticationData?: Buffer;
  readonly requestProblemInformation?: 0 | 1;
  readonly willDelayInterval?: number;
  readonly requestResponseInformation?: 0 | 1;
  readonly responseInformation?: string;
  readonly serverReference?: string;
  readonly reasonString?: string;
  readonly receiveMaximum?: number;
  readonly topicAliasMaximum?: number;
  readonly topicAlias?: number;
  readonly maximumQoS?: 0 | 1;
  readonly retainAvailable?: 0 | 1;
  readonly userProperties?: UserProperties;
  readonly maximumPacketSize?: number;
  readonly wildcardSubscriptionAvailable?: 0 | 1;
  readonly subscriptionIdentifiersAvailable?: 0 | 1;
  readonly sharedSubscriptionAvailable?: 0 | 1;
}

/** The properties that are forwarded unchanged with a message to every subscriber. */
export type MessageProperties = Pick<
  Properties,
  'payloadFormatIndicator' | 'contentType' | 'responseTopic' | 'correlationData' | 'userProperties'
>;

export interface Will {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties: Properties | undefined;
  /** @internal Set between the authorization of a CONNECT and the storing of its will. */
  readonly review?: WillReview | undefined;
  /** @internal The delay of a `$delayed/` topic, set for the same time as `review`. */
  readonly delaySeconds?: number | undefined;
}

/** The verdict at CONNECT of a handler that judges the will again when it is due. */
export interface WillReview {
  readonly isAllowed: boolean;
  /** The will as the client sent it, if the handler has changed it. */
  readonly original?: Will | undefined;
}

export interface ConnectPacket {
  readonly protocolVersion: ProtocolVersion;
  readonly clientId: string;
  readonly cleanStart: boolean;
  /** In seconds. 0 disables the keep alive. */
  readonly keepAlive: number;
  readonly will: Will | undefined;
  readonly username: string | undefined;
  readonly password: Buffer | undefined;
  readonly properties: Properties | undefined;
  /** Whether the peer is another broker. Mosquitto's bridges signal this with the high bit of the protocol level. */
  readonly bridge: boolean;
}

export interface ConnackPacket {
  readonly sessionPresent: boolean;
  readonly reasonCode: ReasonCode;
  readonly properties?: Properties | undefined;
}

/**
 * A decoded PUBLISH. `payload` and `properties.correlationData` are views of the read buffer. Copy them if you keep
 * them beyond the current event-loop iteration. Otherwise a ten-byte view can keep 64 KiB in memory.
 */
export interface PublishPacket {
  /** Empty only in MQTT 5, when `properties.topicAlias` replaces it. */
  readonly topicName: string;
  readonly payload: Buffer;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly dup: boolean;
  /** 0 for QoS 0. */
  readonly packetId: PacketId;
  readonly properties: Properties | undefined;
}

/** A PUBACK, PUBREC, PUBREL or PUBCOMP. */
export interface AckPacket {
  readonly packetId: PacketId;
  readonly reasonCode: ReasonCode;
  readonly properties?: Properties | undefined;
}

/** 0: send retained messages; 1: only when the subscription is new; 2: never (§3.8.3.1). */
export type RetainHandling = 0 | 1 | 2;

export interface SubscriptionRequest {
  readonly topicFilter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: RetainHandling;
  /** The filter that the client has sent, if a hook or plug-in has replaced it. The client unsubscribes with it. */
  readonly requestedFilter?: string | undefined;
  /** @internal Why the request is denied, if the default text of its reason code would be wrong. */
  readonly reasonString?: string | undefined;
}

export interface SubscribePacket {
  readonly packetId: PacketId;
  /** At least one. The encoding of the filters has been validated, but not their syntax (topic-filter.ts). */
  readonly subscriptions: readonly SubscriptionRequest[];
  readonly properties: Properties | undefined;
}

export interface UnsubscribePacket {
  readonly packetId: PacketId;
  readonly topicFilters: readonly string[];
  readonly properties: Properties | undefined;
}

/** SUBACK and UNSUBACK: one code per filter, in the order of the request [MQTT-3.9.3-1]. */
export interface SubscriptionAckPacket {
  readonly packetId: PacketId;
  readonly reasonCodes: readonly ReasonCode[];
  readonly properties?: Properties | undefined;
}

export interface DisconnectPacket {
  readonly reasonCode: ReasonCode;
  readonly properties?: Properties | undefined;
}

export interface AuthPacket {
  readonly reasonCode: ReasonCode;
  readonly properties?: Properties | undefined;
}

/** The packet types as the high four bits of the first byte (§2.1.2). */
export const PacketType = {
  connect: 1,
  connack: 2,
  publish: 3,
  puback: 4,
  pubrec: 5,
  pubrel: 6,
  pubcomp: 7,
  subscribe: 8,
  suback: 9,
  unsubscribe: 10,
  unsuback: 11,
  pingreq: 12,
  pingresp: 13,
  disconnect: 14,
  auth: 15,
} as const;

export type PacketType = (typeof PacketType)[keyof typeof PacketType];

const PACKET_NAMES = Object.keys(PacketType).map((name) => name.toUpperCase());

/** Returns the specification's name for a packet, given its first byte. */
export const packetName = (firstByte: number): string => PACKET_NAMES[(firstByte >> 4) - 1] ?? 'a packet';

export type AckType =
  | typeof PacketType.puback
  | typeof PacketType.pubrec
  | typeof PacketType.pubrel
  | typeof PacketType.pubcomp;

/** The largest value of a variable byte integer, and so of a remaining length (§1.5.5). */
export const VARIABLE_BYTE_INTEGER_MAX = 268_435_455;

/** The Session Expiry Interval of a session that never expires (§3.1.2.11.2). */
export const SESSION_NEVER_EXPIRES = 0xffff_ffff;

/** Handles acknowledgements, which both clients and servers receive. */
export interface AckHandler {
  onPuback(packetId: PacketId, reasonCode: ReasonCode, properties: Properties | undefined): void;
  onPubrec(packetId: PacketId, reasonCode: ReasonCode, properties: Properties | undefined): void;
  onPubrel(packetId: PacketId, reasonCode: ReasonCode, properties: Properties | undefined): void;
  onPubcomp(packetId: PacketId, reasonCode: ReasonCode, properties: Properties | undefined): void;
}

/**
 * Handles the packets that a server receives. The decoder calls the methods in wire order, synchronously from push() or
 * resume(), and stops when a method pauses it. A method may throw MqttError to reject the packet.
 */
export interface ServerPacketHandler extends AckHandler {
  onConnect(packet: ConnectPacket): void;
  onPublish(packet: PublishPacket): void;
  onSubscribe(packet: SubscribePacket): void;
  onUnsubscribe(packet: UnsubscribePacket): void;
  onPingreq(): void;
  onDisconnect(packet: DisconnectPacket): void;
  onAuth(packet: AuthPacket): void;
  /** Returns whether to accept a packet whose first byte has invalid but meaningless flags. */
  toleratesFlags(): boolean;
}

export interface UnreadablePublish extends Pick<PublishPacket, 'qos' | 'packetId'> {
  /** Invalid UTF-8 is decoded to replacement characters. */
  readonly topicName: string;
  readonly why: string;
}

/** Handles the packets that a client receives. Used by the load generator, bridges and tests. */
export interface ClientPacketHandler extends AckHandler {
  onConnack(packet: ConnackPacket): void;
  onPublish(packet: PublishPacket): void;
  /**
   * Called for a PUBLISH with an invalid topic name or property. Without this method such a packet closes the
   * connection.
   */
  onUnreadablePublish?(packet: UnreadablePublish): void;
  onSuback(packet: SubscriptionAckPacket): void;
  onUnsuback(packet: SubscriptionAckPacket): void;
  onPingresp(): void;
  onDisconnect(packet: DisconnectPacket): void;
  onAuth(packet: AuthPacket): void;
}
