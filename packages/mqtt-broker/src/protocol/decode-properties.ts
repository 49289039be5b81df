import { assert } from '@robustmq/stdx/assert';
import { malformed, protocolError } from './decode-errors.js';
import { MqttError } from './errors.js';
import type { PacketReader } from './packet-reader.js';
import type { Properties } from './packets.js';
import { type PropertyRule, PropertyScope, RULE_BY_ID } from './property-rules.js';
import { quoted } from './quote-client-text.js';
import { ReasonCode } from './reason-codes.js';

type Value = number | string | Buffer;
/** Mutable during decoding. The result is read-only by type but is not frozen. */
type Draft = { -readonly [Name in keyof Properties]: Properties[Name] };

/**
 * Decodes the property length and the properties. Returns undefined if there are none. `countMax` limits their number,
 * because each property allocates an object.
 */
export function decodeProperties(reader: PacketReader, scope: PropertyScope, countMax: number): Properties | undefined {
  const length = reader.variableByteInteger('the property length');
  if (length === 0) return undefined;
  const packetEnd = reader.end;
  const end = reader.at + length;
  if (end > packetEnd) throw malformed('the property length extends beyond the packet', 'MQTT5 §2.2.2.1');

  reader.end = end; // confines values to the property section
  const draft: Draft = {};
  for (let count = 1; reader.at < end; count++) {
    if (count > countMax) {
      throw new MqttError('PACKET_TOO_LARGE', `more than ${countMax} properties in one packet`, {
        reasonCode: ReasonCode.quotaExceeded,
      });
    }
    decodeProperty(reader, scope, draft);
  }
  assert(reader.at === end, 'a value must not extend beyond the properties');
  reader.end = packetEnd;
  return draft;
}

function decodeProperty(reader: PacketReader, scope: PropertyScope, draft: Draft): void {
  const id = reader.variableByteInteger('a property identifier');
  const rule = RULE_BY_ID[id];
  if (rule === undefined) throw malformed(`there is no property ${id}`, 'MQTT5 §2.2.2.2');
  if ((rule.scopes & scope) === 0)
    throw malformed(`property ${rule.name} is not allowed in this packet`, 'MQTT5 §2.2.2.2');

  if (rule.name === 'userProperties') addUserProperty(reader, draft);
  else if (rule.name === 'subscriptionIdentifiers') addSubscriptionIdentifier(reader, scope, draft);
  else {
    if (draft[rule.name] !== undefined) throw protocolError(`property ${rule.name} occurs twice`, rule.section);
    // The rule table matches each name to its type's encoding, which the compiler cannot verify.
    (draft as Record<string, Value>)[rule.name] = decodeValue(reader, rule);
  }
}

function decodeValue(reader: PacketReader, rule: PropertyRule): Value {
  switch (rule.encoding) {
    case 'flag': {
      const value = reader.u8(rule.name);
      if (value > 1) throw protocolError(`${rule.name} is ${value}, which is neither 0 nor 1`, rule.section);
      return value;
    }
    case 'u16':
      return atLeast(reader.u16(rule.name), rule);
    case 'u32':
      return atLeast(reader.u32(rule.name), rule);
    case 'topic name': {
      const topicName = reader.text(rule.name, 'name');
      if (topicName === '') throw protocolError(`${rule.name} is empty`, 'MQTT-4.7.3-1');
      if (topicName.includes('+') || topicName.includes('#')) {
        throw protocolError(`${rule.name} contains a wildcard: ${quoted(topicName)}`, 'MQTT-3.3.2-14');
      }
      return topicName;
    }
    case 'text':
      return reader.text(rule.name, 'free text');
    case 'binary':
      return reader.binary(rule.name);
    default:
      assert(rule.encoding === 'variable byte integer', 'user properties must be decoded separately', rule.name);
      return atLeast(reader.variableByteInteger(rule.name), rule);
  }
}

function atLeast(value: number, rule: PropertyRule): number {
  if (value >= rule.min) return value;
  if (rule.name === 'topicAlias') {
    throw new MqttError('TOPIC_ALIAS_INVALID', 'the topic alias is 0', { clause: 'MQTT-3.3.2-8' });
  }
  throw protocolError(`${rule.name} is ${value}`, rule.section);
}

/** Short ASCII names that were read before. Messages repeat a few names, and creating a string calls the runtime. */
const recentNames: string[] = Array(64).fill('');
const RECENT_NAME_BYTES_MAX = 32;

function userPropertyName(reader: PacketReader): string {
  const { buffer, at } = reader;
  const length = reader.u16('a user property name');
  const start = reader.at;
  const slot = (5 * length + (buffer[start + length - 1] ?? 0)) % recentNames.length;
  const recent = recentNames[slot] ?? '';
  let same = 0;
  if (recent.length === length && length <= reader.left)
    while (same < length && recent.charCodeAt(same) === buffer[start + same]) same++;
  if (same === length) {
    reader.at += length;
    return length === 0 ? '' : recent;
  }
  reader.at = at;
  const name = reader.text('a user property name', 'free text');
  if (name.length === length && length <= RECENT_NAME_BYTES_MAX) recentNames[slot] = name;
  return name;
}

function addUserProperty(reader: PacketReader, draft: Draft): void {
  const pair = [userPropertyName(reader), reader.text('a user property value', 'free text')] as const;
  if (draft.userProperties === undefined) draft.userProperties = [pair];
  else (draft.userProperties as (readonly [string, string])[]).push(pair); // mutable during decoding
}

function addSubscriptionIdentifier(reader: PacketReader, scope: PropertyScope, draft: Draft): void {
  const clientPublish = scope === PropertyScope.publishFromClient;
  if (clientPublish) throw protocolError('a client sent a subscription identifier in PUBLISH', 'MQTT-3.3.4-6');
  const identifier = reader.variableByteInteger('the subscription identifier');
  if (identifier === 0) throw protocolError('the subscription identifier is 0', 'MQTT5 §3.8.2.1.2');
  if (draft.subscriptionIdentifiers === undefined) draft.subscriptionIdentifiers = [identifier];
  else if (scope === PropertyScope.subscribe) {
    throw protocolError('property subscriptionIdentifiers occurs twice', 'MQTT5 §3.8.2.1.2');
  } else (draft.subscriptionIdentifiers as number[]).push(identifier); // mutable during decoding
}
