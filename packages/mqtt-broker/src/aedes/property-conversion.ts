// MQTT 5 properties under the names that mqtt-packet, aedes and MQTT.js use.

import type { AedesPublishPacket } from 'aedes';
import type { MessageProperties, Properties, UserProperties } from '../protocol/packets.js';

type AedesProperties = NonNullable<AedesPublishPacket['properties']>;

/** Converts properties to the aedes format. Returns undefined if there are none. */
export function toAedesProperties(properties: Properties | undefined): AedesProperties | undefined {
  if (properties === undefined) return undefined;
  const { payloadFormatIndicator, messageExpiryInterval, contentType, responseTopic } = properties;
  const { correlationData, userProperties } = properties;
  const given: AedesProperties = {
    ...(payloadFormatIndicator !== undefined && { payloadFormatIndicator: payloadFormatIndicator === 1 }),
    ...(messageExpiryInterval !== undefined && { messageExpiryInterval }),
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData }),
    ...(userProperties !== undefined && { userProperties: byName(userProperties) }),
  };
  return Object.keys(given).length === 0 ? undefined : given;
}

/** Converts the properties that are forwarded with a message. The message expiry is passed separately. */
export function fromAedesProperties(given: AedesProperties | undefined): MessageProperties | undefined {
  if (given === undefined) return undefined;
  const { payloadFormatIndicator, contentType, responseTopic, correlationData, userProperties } = given;
  return {
    ...(payloadFormatIndicator !== undefined && { payloadFormatIndicator: payloadFormatIndicator ? 1 : 0 }),
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData }),
    ...(userProperties !== undefined && { userProperties: inOrder(userProperties) }),
  };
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

function inOrder(names: AedesPropertyNames): UserProperties {
  return Object.entries(names).flatMap(([name, values]) => [values].flat().map((value) => [name, value] as const));
}
