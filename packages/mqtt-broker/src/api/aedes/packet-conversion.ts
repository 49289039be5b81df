// Converts between our packets and those of aedes.

import { ownCopy } from '@robustmq/stdx/buffer-slab-allocator';
import type {
  AedesPublishPacket,
  ConnectPacket as GivenConnect,
  PublishPacket as GivenPublish,
  Subscription,
} from 'aedes';
import { copyOut } from '../../protocol/boundary-copies.js';
import type { ConnectPacket, PublishPacket, QoS, SubscriptionRequest, Will } from '../../protocol/packets.js';
import type { DeliveredMessage, LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { defineLazy, isUnread } from './lazy-field.js';
import { addProperties, byName, fromAedesProperties, toAedesProperties } from './property-conversion.js';

/** The argument of `publish()`: a topic, and other fields of a PUBLISH packet as needed. */
export type PublishInput = Partial<Omit<GivenPublish, 'topic'>> & Pick<GivenPublish, 'topic'>;

/** The MQTT 3 return code of a refused subscription. */
export const REFUSED = 128;

/** Copying a smaller payload costs less than deferring the copy. */
const LAZY_PAYLOAD_BYTES_MIN = 2048;

/** Identifies a message in aedes. */
export interface MessageNumber {
  readonly brokerId: string;
  readonly brokerCounter: number;
}

export const bytesOf = (payload: string | Buffer | undefined): Buffer =>
  typeof payload === 'string' ? Buffer.from(payload) : (payload ?? Buffer.alloc(0));

const copyOf = (payload: Buffer): Buffer => copyOut.bytes(payload);

/** Gives a packet its own copy of `payload`. A large one is copied when it is first read. */
export function setPayloadCopy(packet: Pick<GivenPublish, 'payload'>, payload: Buffer): void {
  if (payload.length >= LAZY_PAYLOAD_BYTES_MIN) defineLazy(packet, 'payload', payload, copyOf);
  else packet.payload = copyOf(payload);
}

/** Returns the payload that a handler has left in a packet, which is `before` itself if the bytes are the same. */
export function payloadLeftIn(given: Pick<GivenPublish, 'payload'>, before: Buffer): GivenPublish['payload'] {
  if (before.length >= LAZY_PAYLOAD_BYTES_MIN && isUnread(given, 'payload', before)) return before;
  const { payload } = given;
  const bytes = bytesOf(payload);
  return Buffer.isBuffer(bytes) && bytes.equals(before) ? before : payload;
}

export function asConnect(connect: ConnectPacket): GivenConnect {
  const { protocolVersion, clientId, cleanStart: clean, keepAlive: keepalive, username, password, will } = connect;
  const { properties } = connect;
  return {
    cmd: 'connect',
    protocolId: protocolVersion === 3 ? 'MQIsdp' : 'MQTT',
    protocolVersion,
    clientId,
    clean,
    keepalive,
    ...(username !== undefined && { username }),
    ...(password !== undefined && { password: copyOf(password) }),
    ...(will && { will: asWill(will) }),
    ...(properties?.userProperties && { properties: { userProperties: byName(properties.userProperties) } }),
  };
}

export function asWill({
  topicName: topic,
  payload,
  qos,
  retain,
  properties,
}: Will): NonNullable<GivenConnect['will']> {
  const { willDelayInterval } = properties ?? {};
  const more = { ...toAedesProperties(properties), ...(willDelayInterval !== undefined && { willDelayInterval }) };
  // A will lives as long as its client, so its copy must retain no other memory.
  return { topic, payload: ownCopy(payload), qos, retain, ...(Object.keys(more).length > 0 && { properties: more }) };
}

/** Converts a client's PUBLISH to the aedes format. */
export function asPublish(packet: PublishPacket): GivenPublish {
  const { topicName: topic, payload, qos, retain, dup, packetId, properties } = packet;
  const given: GivenPublish = { cmd: 'publish', topic, payload, qos, retain, dup };
  setPayloadCopy(given, payload);
  if (qos > 0) given.messageId = packetId;
  addProperties(given, properties);
  return given;
}

/** Converts a message to the aedes format. The packet shares the message's payload. */
export function asMessage(message: DeliveredMessage, { brokerId, brokerCounter }: MessageNumber): AedesPublishPacket {
  const { topicName: topic, payload, qos, retain, properties, publisherId } = message;
  const given: AedesPublishPacket = {
    cmd: 'publish',
    brokerId,
    brokerCounter,
    topic,
    payload,
    qos,
    retain,
    dup: false,
  };
  if (publisherId) Object.assign(given, { clientId: publisherId });
  addProperties(given, properties);
  return given;
}

/** Converts a packet that the program publishes. */
export function fromAedesPublish({ topic, payload, qos, retain = false, properties }: PublishInput): LocalMessage {
  const message = { topicName: topic, payload: bytesOf(payload), qos: qos ?? 0, retain }; // the default of aedes
  if (properties == null) return message;
  const { messageExpiryInterval } = properties;
  return { ...message, properties: fromAedesProperties(properties), messageExpiryInterval };
}

export function asSubscription(request: SubscriptionRequest, version: number): Subscription {
  const { topicFilter: topic, qos, noLocal: nl, retainAsPublished: rap, retainHandling: rh } = request;
  return version === 5 ? { topic, qos, nl, rap, rh } : { topic, qos };
}

export function fromAedesSubscription({ topic, qos, nl, rap, rh }: Subscription): SubscriptionRequest {
  return {
    topicFilter: topic,
    qos: qos as QoS, // 128 occurs only in SUBACK
    noLocal: nl === true,
    retainAsPublished: rap === true,
    retainHandling: rh === 1 || rh === 2 ? rh : 0,
  };
}
