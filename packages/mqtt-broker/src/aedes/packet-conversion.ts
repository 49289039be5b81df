// Converts between our packets and those of aedes.

import { isDeepStrictEqual } from 'node:util';
import type {
  AedesPublishPacket,
  ConnectPacket as GivenConnect,
  PublishPacket as GivenPublish,
  Subscription,
} from 'aedes';
import type { DeliveredMessage, DeliveryChange, LocalMessage } from '../delivery/in-process-message-types.js';
import type { ConnectPacket, PublishPacket, QoS, SubscriptionRequest } from '../protocol/packets.js';
import { byName, fromAedesProperties, toAedesProperties } from './property-conversion.js';

/** The argument of `publish()`: a topic, and other fields of a PUBLISH packet as needed. */
export type PublishInput = Partial<Omit<GivenPublish, 'topic'>> & Pick<GivenPublish, 'topic'>;

/** Identifies a message in aedes. */
export interface MessageNumber {
  readonly brokerId: string;
  readonly brokerCounter: number;
}

const bytesOf = (payload: string | Buffer | undefined): Buffer =>
  typeof payload === 'string' ? Buffer.from(payload) : (payload ?? Buffer.alloc(0));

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
    ...(password !== undefined && { password }),
    ...(will && { will: { topic: will.topicName, payload: will.payload, qos: will.qos, retain: will.retain } }),
    ...(properties?.userProperties && { properties: { userProperties: byName(properties.userProperties) } }),
  };
}

/** Returns the CONNECT packet with a handler's changes applied, or undefined if the handler changed nothing. */
export function changedConnect(connect: ConnectPacket, given: GivenConnect): ConnectPacket | undefined {
  if (isDeepStrictEqual(given, asConnect(connect))) return undefined;
  const { clientId, username, password, will: written } = given;
  const { clean: cleanStart = connect.cleanStart, keepalive: keepAlive = connect.keepAlive } = given;
  const will = written && {
    topicName: written.topic,
    payload: bytesOf(written.payload),
    qos: written.qos ?? 0,
    retain: written.retain ?? false,
    properties: connect.will?.properties,
  };
  const names = { clientId, username, password: password === undefined ? undefined : bytesOf(password) };
  return { ...connect, ...names, cleanStart, keepAlive, will };
}

/** Converts a client's PUBLISH to the aedes format. */
export function asPublish(packet: PublishPacket): GivenPublish {
  const { topicName: topic, payload, qos, retain, dup, packetId, properties } = packet;
  const given: GivenPublish = { cmd: 'publish', topic, payload, qos, retain, dup };
  if (qos > 0) given.messageId = packetId;
  const more = toAedesProperties(properties);
  if (more !== undefined) given.properties = more;
  return given;
}

/** Converts a message to the aedes format, for handlers, events and subscribers. */
export function asMessage(message: DeliveredMessage, number: MessageNumber): AedesPublishPacket {
  const { topicName: topic, payload, qos, retain, properties, publisherId } = message;
  const given: AedesPublishPacket = { cmd: 'publish', ...number, topic, payload, qos, retain, dup: false };
  if (publisherId !== undefined && publisherId !== '') Object.assign(given, { clientId: publisherId });
  const more = toAedesProperties(properties);
  if (more !== undefined) given.properties = more;
  return given;
}

/** Converts a packet that the program publishes. */
export function fromAedesPublish({ topic, payload, qos = 0, retain = false, properties }: PublishInput): LocalMessage {
  const message = { topicName: topic, payload: bytesOf(payload), qos, retain };
  if (properties === undefined) return message;
  const { messageExpiryInterval } = properties;
  return { ...message, properties: fromAedesProperties(properties), messageExpiryInterval };
}

/**
 * Returns a packet's topic, payload and retain flag if a handler has changed any of them. Otherwise returns undefined.
 */
export function changeOf(
  before: Pick<DeliveredMessage, 'topicName' | 'payload' | 'retain'>,
  { topic, payload, retain }: Pick<GivenPublish, 'topic' | 'payload' | 'retain'>,
): DeliveryChange | undefined {
  if (topic === before.topicName && payload === before.payload && retain === before.retain) return undefined;
  return { topicName: topic, payload: bytesOf(payload), retain };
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
