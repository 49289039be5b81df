// CONNECT (MQTT5 §3.1, MQTT 3.1.1 §3.1, MQTT 3.1 §3.1).
//
//   protocol name   UTF-8 string: "MQTT" (levels 4 and 5) or "MQIsdp" (level 3)
//   protocol level  one byte; the high bit marks a bridge, by Mosquitto's convention
//   connect flags   user name 80, password 40, will retain 20, will QoS 18, will 04, clean start 02, reserved 01
//   keep alive      two bytes, seconds
//   properties      MQTT 5 only
//   payload         client identifier, will properties (5), will topic, will payload, user name, password

import { malformed, protocolError } from './decode-errors.js';
import { decodeProperties } from './decode-properties.js';
import { MqttError } from './errors.js';
import type { PacketReader } from './packet-reader.js';
import type { ConnectPacket, Properties, ProtocolVersion, QoS, Will } from './packets.js';
import { PropertyScope } from './property-rules.js';
import { quoted } from './quote-client-text.js';

const Flag = {
  reserved: 0x01,
  cleanStart: 0x02,
  will: 0x04,
  willRetain: 0x20,
  password: 0x40,
  username: 0x80,
} as const;
const BRIDGE = 0x80;

export interface ConnectLimits {
  readonly propertyCountMax: number;
  /** Called as soon as the version is known, so that a rejection can be encoded in the client's version. */
  readonly onVersion: (version: ProtocolVersion) => void;
}

export function decodeConnect(reader: PacketReader, limits: ConnectLimits): ConnectPacket {
  const { version, bridge } = decodeProtocol(reader, limits);
  const flags = decodeFlags(reader, version);
  const keepAlive = reader.u16('the keep alive');
  const properties =
    version === 5 ? decodeProperties(reader, PropertyScope.connect, limits.propertyCountMax) : undefined;
  checkAuthentication(properties, 'MQTT5 §3.1.2.11.10');

  const cleanStart = (flags & Flag.cleanStart) !== 0;
  const clientId = decodeClientId(reader, version, cleanStart);
  try {
    const will = (flags & Flag.will) === 0 ? undefined : decodeWill(reader, flags, { version, ...limits });
    const username = (flags & Flag.username) === 0 ? undefined : decodeUsername(reader, version);
    const password = (flags & Flag.password) === 0 ? undefined : decodePassword(reader, version);
    reader.expectEnd('CONNECT');
    return { protocolVersion: version, clientId, cleanStart, keepAlive, will, username, password, properties, bridge };
  } catch (error) {
    if (error instanceof MqttError) error.clientId = clientId;
    throw error;
  }
}

/** Throws if there is authentication data without an authentication method (§3.1.2.11.10, §3.15.2.2.3). */
export function checkAuthentication(properties: Properties | undefined, clause: string): void {
  if (properties?.authenticationData !== undefined && properties.authenticationMethod === undefined) {
    throw protocolError('authentication data without an authentication method', clause);
  }
}

function decodeProtocol(reader: PacketReader, limits: ConnectLimits) {
  const name = reader.text('the protocol name', 'free text'); // [MQTT-3.1.2-1]
  if (name !== 'MQTT' && name !== 'MQIsdp') {
    throw new MqttError(
      'UNSUPPORTED_PROTOCOL_VERSION',
      `the protocol name is neither MQTT nor MQIsdp: ${quoted(name)}`,
      {
        clause: 'MQTT-3.1.2-1',
      },
    );
  }
  const byte = reader.u8('the protocol level');
  const level = byte & ~BRIDGE;
  const known = name === 'MQTT' ? level === 4 || byte === 5 : level === 3;
  // An unknown version is rejected in the closest version that the client is likely to understand.
  limits.onVersion(level === 3 && name === 'MQIsdp' ? 3 : byte >= 5 && byte < BRIDGE ? 5 : 4);
  if (!known) {
    throw new MqttError('UNSUPPORTED_PROTOCOL_VERSION', `${name} with protocol level ${byte} is not supported`, {
      clause: 'MQTT-3.1.2-2',
    });
  }
  return { version: level as ProtocolVersion, bridge: byte !== level }; // 3, 4 or 5, as checked by `known`
}

function decodeFlags(reader: PacketReader, version: ProtocolVersion): number {
  const flags = reader.u8('the connect flags');
  // MQTT 3.1 reserves the bit but does not require the server to check it.
  if ((flags & Flag.reserved) !== 0 && version !== 3)
    throw malformed('the reserved connect flag is set', 'MQTT-3.1.2-3');
  const willQoS = (flags >> 3) & 3;
  if ((flags & Flag.will) !== 0) {
    if (willQoS === 3) throw malformed('the will QoS is 3', 'MQTT-3.1.2-12');
  } else if (version !== 3) {
    // MQTT 3.1 ignores both flags if there is no will.
    if (willQoS !== 0) throw malformed('a will QoS without a will', 'MQTT-3.1.2-11');
    if ((flags & Flag.willRetain) !== 0) throw malformed('will retain without a will', 'MQTT-3.1.2-13');
  }
  if (version !== 5 && (flags & Flag.password) !== 0 && (flags & Flag.username) === 0) {
    throw malformed('a password without a user name', 'MQTT311-3.1.2-22');
  }
  return flags;
}

function decodeClientId(reader: PacketReader, version: ProtocolVersion, cleanStart: boolean): string {
  const clientId = reader.text('the client identifier', 'name'); // [MQTT-3.1.3-4]
  if (clientId === '' && (version === 3 || (version === 4 && !cleanStart))) {
    throw new MqttError(
      'CLIENT_IDENTIFIER_NOT_VALID',
      'the client identifier is empty; set one, or request a clean session',
      {
        clause: version === 3 ? 'MQTT31 §3.1' : 'MQTT311-3.1.3-8',
      },
    );
  }
  return clientId;
}

interface WillContext extends ConnectLimits {
  readonly version: ProtocolVersion;
}

function decodeWill(reader: PacketReader, flags: number, { version, propertyCountMax }: WillContext): Will {
  const properties = version === 5 ? decodeProperties(reader, PropertyScope.will, propertyCountMax) : undefined;
  const topicName = reader.text('the will topic', 'name'); // [MQTT-3.1.3-11]
  if (topicName === '') throw malformed('the will topic is empty', 'MQTT-4.7.3-1');
  if (topicName.includes('+') || topicName.includes('#'))
    throw malformed(`the will topic contains a wildcard: ${quoted(topicName)}`, 'MQTT-4.7.0-1');
  const payload = reader.binary('the will payload');
  const qos = ((flags >> 3) & 3) as QoS; // decodeFlags rejected 3
  return { topicName, payload, qos, retain: (flags & Flag.willRetain) !== 0, properties };
}

/** In MQTT 3.1 the packet may end before the user name or password even if its flag is set (MQTT 3.1 §3.1). */
function decodeUsername(reader: PacketReader, version: ProtocolVersion): string | undefined {
  if (version === 3 && reader.left === 0) return undefined;
  return reader.text('the user name', 'secret name'); // [MQTT-3.1.3-12]
}

function decodePassword(reader: PacketReader, version: ProtocolVersion): Buffer | undefined {
  if (version === 3 && reader.left === 0) return undefined;
  return reader.binary('the password');
}
