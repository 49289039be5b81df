// Encodes all packets except PUBLISH (see publish-frame.ts).
//
// The client's restrictions are applied here:
//   - A packet above the client's Maximum Packet Size is not sent [MQTT-3.1.2-24]. The encoder first drops the user
//     properties, then the reason string [MQTT-3.2.2-19] [MQTT-3.2.2-20] [MQTT-3.4.2-2]. If the packet is still too
//     large, the result is undefined.
//   - Without Request Problem Information only CONNACK, DISCONNECT and PUBLISH carry a reason string or user properties
//     [MQTT-3.1.2-29].

import { assert } from '@robustmq/stdx/assert';
import { PacketWriter } from './packet-writer.js';
import {
  type AckPacket,
  type AckType,
  type AuthPacket,
  type ConnackPacket,
  type ConnectPacket,
  type DisconnectPacket,
  PacketType,
  type Properties,
  type ProtocolVersion,
  type SubscribePacket,
  type SubscriptionAckPacket,
  type SubscriptionRequest,
  type UnsubscribePacket,
} from './packets.js';
import { PropertyScope } from './property-rules.js';
import { ALLOWED_REASON_CODES, connectReturnCode, isFailure, ReasonCode } from './reason-codes.js';

/** The encoding parameters of one peer. */
export interface WireProfile {
  readonly version: ProtocolVersion;
  /** The peer's Maximum Packet Size in bytes, or Infinity if it set none. */
  readonly maximumPacketBytes: number;
  /** `refused` if Request Problem Information is 0. */
  readonly problemInformation: 'wanted' | 'refused';
}

/** The default profile for each version. */
export const PLAIN_PROFILE = {
  3: { version: 3, maximumPacketBytes: Number.POSITIVE_INFINITY, problemInformation: 'wanted' },
  4: { version: 4, maximumPacketBytes: Number.POSITIVE_INFINITY, problemInformation: 'wanted' },
  5: { version: 5, maximumPacketBytes: Number.POSITIVE_INFINITY, problemInformation: 'wanted' },
} as const satisfies Readonly<Record<ProtocolVersion, WireProfile>>;

export function wireProfile(connect: ConnectPacket): WireProfile {
  const { protocolVersion, properties } = connect;
  if (properties?.maximumPacketSize === undefined && properties?.requestProblemInformation === undefined) {
    return PLAIN_PROFILE[protocolVersion];
  }
  return {
    version: protocolVersion,
    maximumPacketBytes: properties.maximumPacketSize ?? Number.POSITIVE_INFINITY,
    problemInformation: properties.requestProblemInformation === 0 ? 'refused' : 'wanted',
  };
}

export const PINGREQ: Buffer = Buffer.from([PacketType.pingreq << 4, 0]);
export const PINGRESP: Buffer = Buffer.from([PacketType.pingresp << 4, 0]);

const writer = new PacketWriter();

/** Encodes CONNACK (§3.2). Session Present is set only on success [MQTT-3.2.2-6], and never in MQTT 3.1. */
export function encodeConnack(packet: ConnackPacket, profile: WireProfile): Buffer | undefined {
  assert(
    ALLOWED_REASON_CODES.connack.has(packet.reasonCode),
    'the reason code must be valid for CONNACK [MQTT-3.2.2-8]',
  );
  const { version } = profile;
  const present = packet.sessionPresent && packet.reasonCode === ReasonCode.success && version !== 3 ? 1 : 0;
  if (version !== 5) return Buffer.from([PacketType.connack << 4, 2, present, connectReturnCode(packet.reasonCode)]);
  return encodeFitting(packet.properties, profile, (properties) =>
    writer
      .begin()
      .u8(present)
      .u8(packet.reasonCode)
      .properties(properties, PropertyScope.connack)
      .finish(PacketType.connack << 4),
  );
}

const ACK_RULES = {
  [PacketType.puback]: { place: PropertyScope.puback, allowed: ALLOWED_REASON_CODES.puback },
  [PacketType.pubrec]: { place: PropertyScope.pubrec, allowed: ALLOWED_REASON_CODES.puback },
  [PacketType.pubrel]: { place: PropertyScope.pubrel, allowed: ALLOWED_REASON_CODES.pubrel },
  [PacketType.pubcomp]: { place: PropertyScope.pubcomp, allowed: ALLOWED_REASON_CODES.pubrel },
} as const;

/** Returns the first byte of an ack. PUBREL has the flags 0010 [MQTT-3.6.1-1], and the other acks have none. */
export function ackFirstByte(type: AckType): number {
  return (type << 4) | (type === PacketType.pubrel ? 2 : 0);
}

/**
 * Writes a successful ack in the four-byte form common to all versions, for the hot path. Returns the position after
 * it.
 */
export function writeAck(
  target: Buffer,
  at: number,
  ack: { readonly type: AckType; readonly packetId: number },
): number {
  assert(at + ACK_BYTES <= target.length, 'the acknowledgement must fit in the target');
  assert(ack.packetId > 0, 'an acknowledgement needs a packet id [MQTT-2.2.1-5]');
  target[at] = ackFirstByte(ack.type);
  target[at + 1] = 2;
  target[at + 2] = ack.packetId >> 8;
  target[at + 3] = ack.packetId & 0xff;
  return at + ACK_BYTES;
}

export const ACK_BYTES = 4;

/** Encodes PUBACK, PUBREC, PUBREL or PUBCOMP (§3.4 to §3.7). MQTT 3 cannot report a failure in them. */
export function encodeAck(type: AckType, packet: AckPacket, profile: WireProfile): Buffer | undefined {
  const { packetId, reasonCode, properties } = packet;
  assert(packetId > 0, 'an acknowledgement needs a packet id [MQTT-2.2.1-5]');
  if (profile.version !== 5 || (reasonCode === ReasonCode.success && properties === undefined)) {
    const bytes = Buffer.allocUnsafe(ACK_BYTES);
    writeAck(bytes, 0, { type, packetId });
    return bytes;
  }
  const { place, allowed } = ACK_RULES[type];
  assert(allowed.has(reasonCode), 'the reason code must be valid for the ack [MQTT-3.4.2-1]', reasonCode);
  const kept = profile.problemInformation === 'wanted' ? properties : undefined;
  return encodeFitting(kept, profile, (fitting) => {
    writer.begin().u16(packetId).u8(reasonCode);
    if (fitting !== undefined) writer.properties(fitting, place);
    return writer.finish(ackFirstByte(type));
  });
}

/** Encodes SUBACK (§3.9). MQTT 3.1.1 has a single failure code, 0x80, and MQTT 3.1 has none. */
export function encodeSuback(packet: SubscriptionAckPacket, profile: WireProfile): Buffer | undefined {
  assert(packet.packetId > 0, 'a SUBACK needs a packet id [MQTT-3.8.4-2]');
  assert(packet.reasonCodes.length > 0, 'a SUBACK has a code for each filter [MQTT-3.9.3-1]');
  if (profile.version === 5) return encodeSubscriptionAck(PacketType.suback, packet, profile);
  assert(profile.version === 4 || !packet.reasonCodes.some(isFailure), 'MQTT 3.1 has no code for a refusal (§3.8)');
  writer.begin().u16(packet.packetId);
  for (const code of packet.reasonCodes) writer.u8(isFailure(code) ? ReasonCode.unspecifiedError : code);
  return writer.finish(PacketType.suback << 4);
}

/** Encodes UNSUBACK (§3.11), which has no reason codes in MQTT 3. */
export function encodeUnsuback(packet: SubscriptionAckPacket, profile: WireProfile): Buffer | undefined {
  assert(packet.packetId > 0, 'an UNSUBACK needs a packet id [MQTT-3.10.4-5]');
  if (profile.version === 5) return encodeSubscriptionAck(PacketType.unsuback, packet, profile);
  return writer
    .begin()
    .u16(packet.packetId)
    .finish(PacketType.unsuback << 4);
}

function encodeSubscriptionAck(
  type: typeof PacketType.suback | typeof PacketType.unsuback,
  packet: SubscriptionAckPacket,
  profile: WireProfile,
): Buffer | undefined {
  const kept = profile.problemInformation === 'wanted' ? packet.properties : undefined;
  const place = type === PacketType.suback ? PropertyScope.suback : PropertyScope.unsuback;
  const allowed = type === PacketType.suback ? ALLOWED_REASON_CODES.suback : ALLOWED_REASON_CODES.unsuback;
  for (const code of packet.reasonCodes)
    assert(allowed.has(code), 'the reason code must be valid for a filter [MQTT-3.9.3-2] [MQTT-3.11.3-2]', code);
  return encodeFitting(kept, profile, (properties) => {
    writer.begin().u16(packet.packetId).properties(properties, place);
    for (const code of packet.reasonCodes) writer.u8(code);
    return writer.finish(type << 4);
  });
}

/** Encodes DISCONNECT. Returns undefined for an MQTT 3 server, which closes the connection without one. */
export function encodeDisconnect(
  packet: DisconnectPacket,
  profile: WireProfile,
  sender: 'client' | 'server',
): Buffer | undefined {
  const { reasonCode, properties } = packet;
  const first = PacketType.disconnect << 4;
  if (profile.version !== 5) return sender === 'client' ? Buffer.from([first, 0]) : undefined;
  if (reasonCode === ReasonCode.normalDisconnection && properties === undefined) return Buffer.from([first, 0]);
  const place = sender === 'client' ? PropertyScope.disconnectFromClient : PropertyScope.disconnectFromServer;
  const allowed = sender === 'client' || ALLOWED_REASON_CODES.disconnectFromServer.has(reasonCode);
  assert(allowed, 'the reason code must be valid for DISCONNECT [MQTT-3.14.2-1]', reasonCode);
  return encodeFitting(properties, profile, (fitting) => {
    writer.begin().u8(reasonCode);
    if (fitting !== undefined) writer.properties(fitting, place);
    return writer.finish(first);
  });
}

/** Encodes AUTH (§3.15), which exists only in MQTT 5. */
export function encodeAuth(packet: AuthPacket, profile: WireProfile): Buffer | undefined {
  assert(profile.version === 5, 'MQTT 3 has no AUTH');
  return encodeFitting(packet.properties, profile, (properties) =>
    writer
      .begin()
      .u8(packet.reasonCode)
      .properties(properties, PropertyScope.auth)
      .finish(PacketType.auth << 4),
  );
}

/**
 * Drops optional properties until the packet fits the peer's Maximum Packet Size. Returns undefined if it cannot fit.
 */
function encodeFitting(
  properties: Properties | undefined,
  profile: WireProfile,
  encode: (properties: Properties | undefined) => Buffer,
): Buffer | undefined {
  const whole = encode(properties);
  if (whole.length <= profile.maximumPacketBytes) return whole;
  if (properties === undefined) return undefined;
  const { userProperties, ...withReason } = properties;
  const { reasonString, ...bare } = withReason;
  for (const fewer of [withReason, bare]) {
    const packet = encode(Object.keys(fewer).length === 0 ? undefined : fewer);
    if (packet.length <= profile.maximumPacketBytes) return packet;
  }
  return undefined;
}

/** Encodes a client's CONNECT (§3.1). */
export function encodeConnect(packet: ConnectPacket): Buffer {
  const { protocolVersion: version, will, username, password } = packet;
  const flags =
    (packet.cleanStart ? 0x02 : 0) |
    (will === undefined ? 0 : 0x04 | (will.qos << 3) | (will.retain ? 0x20 : 0)) |
    (password === undefined ? 0 : 0x40) |
    (username === undefined ? 0 : 0x80);
  writer
    .begin()
    .text(version === 3 ? 'MQIsdp' : 'MQTT')
    .u8(packet.bridge ? version | 0x80 : version)
    .u8(flags)
    .u16(packet.keepAlive);
  if (version === 5) writer.properties(packet.properties, PropertyScope.connect);
  writer.text(packet.clientId);
  if (will !== undefined) {
    if (version === 5) writer.properties(will.properties, PropertyScope.will);
    writer.text(will.topicName).binary(will.payload);
  }
  if (username !== undefined) writer.text(username);
  if (password !== undefined) writer.binary(password);
  return writer.finish(PacketType.connect << 4);
}

/** Encodes a client's SUBSCRIBE (§3.8). */
export function encodeSubscribe(packet: SubscribePacket, version: ProtocolVersion): Buffer {
  assert(packet.subscriptions.length > 0, 'a SUBSCRIBE has a topic filter [MQTT-3.8.3-2]');
  assert(packet.packetId > 0, 'a SUBSCRIBE has a packet id [MQTT-2.2.1-3]');
  writer.begin().u16(packet.packetId);
  if (version === 5) writer.properties(packet.properties, PropertyScope.subscribe);
  for (const request of packet.subscriptions) {
    writer.text(request.topicFilter).u8(version === 5 ? subscriptionOptions(request) : request.qos);
  }
  return writer.finish((PacketType.subscribe << 4) | 2);
}

function subscriptionOptions(request: SubscriptionRequest): number {
  return (
    request.qos | (request.noLocal ? 0x04 : 0) | (request.retainAsPublished ? 0x08 : 0) | (request.retainHandling << 4)
  );
}

/** Encodes a client's UNSUBSCRIBE (§3.10). */
export function encodeUnsubscribe(packet: UnsubscribePacket, version: ProtocolVersion): Buffer {
  assert(packet.topicFilters.length > 0, 'an UNSUBSCRIBE has a topic filter [MQTT-3.10.3-2]');
  assert(packet.packetId > 0, 'an UNSUBSCRIBE has a packet id [MQTT-2.2.1-3]');
  writer.begin().u16(packet.packetId);
  if (version === 5) writer.properties(packet.properties, PropertyScope.unsubscribe);
  for (const topicFilter of packet.topicFilters) writer.text(topicFilter);
  return writer.finish((PacketType.unsubscribe << 4) | 2);
}
