// MQTT 5 properties under the names that mqtt-packet, aedes and MQTT.js use.

import { isDeepStrictEqual } from 'node:util';
import type { AedesPublishPacket } from 'aedes';
import type { UserProperty } from '../../protocol/bridge-loop-detection.js';
import type { MessageProperties, Properties, UserProperties } from '../../protocol/packets.js';
import { defineLazy, isUnread } from './lazy-field.js';

export type AedesProperties = NonNullable<AedesPublishPacket['properties']>;

/** Converts properties to the aedes format. Returns undefined if there are none. */
export function toAedesProperties(properties: Properties | undefined): AedesProperties | undefined {
  if (!hasAedesProperties(properties)) return undefined;
  const { payloadFormatIndicator, messageExpiryInterval, contentType, responseTopic } = properties;
  const { correlationData, userProperties } = properties;
  return {
    ...(payloadFormatIndicator !== undefined && { payloadFormatIndicator: payloadFormatIndicator === 1 }),
    ...(messageExpiryInterval !== undefined && { messageExpiryInterval }),
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData: Buffer.from(correlationData) }),
    ...(userProperties !== undefined && { userProperties: byName(userProperties) }),
  };
}

function hasAedesProperties(properties: Properties | undefined): properties is Properties {
  if (properties === undefined) return false;
  const { payloadFormatIndicator, messageExpiryInterval, contentType, responseTopic } = properties;
  const { correlationData, userProperties } = properties;
  const first = payloadFormatIndicator ?? messageExpiryInterval ?? contentType ?? responseTopic;
  return (first ?? correlationData ?? userProperties) !== undefined;
}

/** Sets `packet.properties`, if there are any. They are converted when they are first read. */
export function addProperties(packet: object, properties: Properties | undefined): void {
  if (hasAedesProperties(properties)) defineLazy(packet, 'properties', properties, toAedesProperties);
}

/**
 * Converts the properties that are forwarded with a message. The message expiry is passed separately. `before` are
 * those that the handler was given.
 */
export function fromAedesProperties(
  given: AedesProperties | undefined,
  before?: Properties,
): MessageProperties | undefined {
  if (given == null) return undefined;
  const { payloadFormatIndicator, contentType, responseTopic, correlationData } = given;
  const userProperties = inOrder(given.userProperties ?? {}, before?.userProperties);
  return {
    ...(payloadFormatIndicator != null && { payloadFormatIndicator: payloadFormatIndicator ? 1 : 0 }),
    ...(contentType != null && { contentType }),
    ...(responseTopic != null && { responseTopic }),
    ...(correlationData != null && { correlationData: Buffer.from(correlationData) }),
    ...(userProperties.length > 0 && { userProperties }),
  };
}

/** The properties that a handler can change for one subscriber. */
export const FORWARDED = [
  'payloadFormatIndicator',
  'contentType',
  'responseTopic',
  'correlationData',
  'userProperties',
];

/** Returns whether a handler has left the properties as they were. */
export function hasSameProperties(before: Properties | undefined, given: { properties?: AedesProperties }): boolean {
  if (hasAedesProperties(before) ? isUnread(given, 'properties', before) : given.properties === undefined) return true;
  return isDeepStrictEqual(toAedesProperties(before) ?? {}, given.properties ?? {});
}

/** Converts the properties of a PUBLISH or a will, including the message expiry. */
export function publishedProperties(given: AedesProperties | undefined, before?: Properties): Properties | undefined {
  const { messageExpiryInterval } = given ?? {};
  const properties = fromAedesProperties(given, before);
  return messageExpiryInterval == null ? properties : { ...properties, messageExpiryInterval };
}

type AedesPropertyNames = NonNullable<AedesProperties['userProperties']>;

/** Groups user properties by name. If a name repeats, its values form an array. */
export function byName(properties: UserProperties): AedesPropertyNames {
  const names: Record<string, string | string[]> = Object.create(null);
  for (const [name, value] of properties) {
    const before = names[name];
    names[name] = before === undefined ? value : [before, value].flat();
  }
  return { ...names };
}

/**
 * The inverse of byName(), which loses the order between names. Properties that were in `before` keep their order
 * [MQTT-3.3.2-18], a changed value keeps its position, and new properties come last.
 */
export function inOrder(names: AedesPropertyNames, before: UserProperties = []): UserProperties {
  const left = new Map(Object.entries(names).map(([name, values]) => [name, [values ?? []].flat()]));
  const ordered: UserProperty[] = [];
  for (const [name, former] of before) {
    const values = left.get(name) ?? [];
    const found = values.indexOf(former);
    const isChanged = found < 0 && !before.some(([other, value]) => other === name && value === values[0]);
    for (const value of values.splice(0, isChanged ? 1 : found + 1)) ordered.push([name, value]);
  }
  for (const [name, values] of left) for (const value of values) ordered.push([name, value]);
  return ordered;
}
