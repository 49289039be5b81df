// Defines which properties each packet may carry and how they are encoded (MQTT5 §2.2.2.2, table 2-4).

import { assert } from '@robustmq/stdx/assert';
import type { Properties } from './packets.js';

/** The packets that can carry properties. PUBLISH and DISCONNECT have different rules in each direction. */
export const PropertyScope = {
  connect: 1 << 0,
  will: 1 << 1,
  connack: 1 << 2,
  publishFromClient: 1 << 3,
  publishFromServer: 1 << 4,
  puback: 1 << 5,
  pubrec: 1 << 6,
  pubrel: 1 << 7,
  pubcomp: 1 << 8,
  subscribe: 1 << 9,
  suback: 1 << 10,
  unsubscribe: 1 << 11,
  unsuback: 1 << 12,
  disconnectFromClient: 1 << 13,
  disconnectFromServer: 1 << 14,
  auth: 1 << 15,
  /** Not a packet: the properties that are stored with a message. */
  message: 1 << 16,
} as const;

export type PropertyScope = (typeof PropertyScope)[keyof typeof PropertyScope];

export type PropertyEncoding =
  | 'flag' // one byte, 0 or 1
  | 'u16'
  | 'u32'
  | 'variable byte integer'
  | 'text'
  | 'topic name'
  | 'binary'
  | 'text pair';

export interface PropertyRule {
  readonly id: number;
  readonly name: keyof Properties;
  readonly encoding: PropertyEncoding;
  /** A set of PropertyScope bits. */
  readonly scopes: number;
  /** The specification section that defines the valid values and forbids duplicates. */
  readonly section: string;
  /** Smaller values are a protocol error. */
  readonly min: number;
  readonly isRepeatable: boolean;
}

const P = PropertyScope;
const PUBLISH = P.publishFromClient | P.publishFromServer;
const MESSAGE = PUBLISH | P.will | P.message;
const HANDSHAKE = P.connect | P.connack;
const ACKS = P.puback | P.pubrec | P.pubrel | P.pubcomp;
const ANYWHERE = 0x1_ffff;

type Details = Partial<Pick<PropertyRule, 'min' | 'isRepeatable'>>;
type Row = readonly [number, keyof Properties, PropertyEncoding, number, string, Details?];

const ROWS: readonly Row[] = [
  [1, 'payloadFormatIndicator', 'flag', MESSAGE, '3.3.2.3.2'],
  [2, 'messageExpiryInterval', 'u32', PUBLISH | P.will, '3.3.2.3.3'],
  [3, 'contentType', 'text', MESSAGE, '3.3.2.3.9'],
  [8, 'responseTopic', 'topic name', MESSAGE, '3.3.2.3.5'],
  [9, 'correlationData', 'binary', MESSAGE, '3.3.2.3.6'],
  // A server's PUBLISH has one per matching subscription, and a client's has none [MQTT-3.3.4-6]. SUBSCRIBE has at most
  // one (§3.8.2.1.2).
  [
    11,
    'subscriptionIdentifiers',
    'variable byte integer',
    PUBLISH | P.subscribe,
    '3.8.2.1.2',
    { min: 1, isRepeatable: true },
  ],
  [17, 'sessionExpiryInterval', 'u32', HANDSHAKE | P.disconnectFromClient, '3.1.2.11.2'],
  [18, 'assignedClientIdentifier', 'text', P.connack, '3.2.2.3.7'],
  [19, 'serverKeepAlive', 'u16', P.connack, '3.2.2.3.14'],
  [21, 'authenticationMethod', 'text', HANDSHAKE | P.auth, '3.1.2.11.9'],
  [22, 'authenticationData', 'binary', HANDSHAKE | P.auth, '3.1.2.11.10'],
  [23, 'requestProblemInformation', 'flag', P.connect, '3.1.2.11.7'],
  [24, 'willDelayInterval', 'u32', P.will, '3.1.3.2.2'],
  [25, 'requestResponseInformation', 'flag', P.connect, '3.1.2.11.6'],
  [26, 'responseInformation', 'text', P.connack, '3.2.2.3.15'],
  [28, 'serverReference', 'text', P.connack | P.disconnectFromServer, '3.2.2.3.16'],
  [
    31,
    'reasonString',
    'text',
    P.connack | ACKS | P.suback | P.unsuback | P.disconnectFromClient | P.disconnectFromServer | P.auth,
    '3.2.2.3.9',
  ],
  [33, 'receiveMaximum', 'u16', HANDSHAKE, '3.1.2.11.3', { min: 1 }],
  [34, 'topicAliasMaximum', 'u16', HANDSHAKE, '3.1.2.11.5'],
  [35, 'topicAlias', 'u16', PUBLISH, '3.3.2.3.4', { min: 1 }],
  [36, 'maximumQoS', 'flag', P.connack, '3.2.2.3.4'],
  [37, 'retainAvailable', 'flag', P.connack, '3.2.2.3.5'],
  [38, 'userProperties', 'text pair', ANYWHERE, '3.3.2.3.7', { isRepeatable: true }],
  [39, 'maximumPacketSize', 'u32', HANDSHAKE, '3.1.2.11.4', { min: 1 }],
  [40, 'wildcardSubscriptionAvailable', 'flag', P.connack, '3.2.2.3.11'],
  [41, 'subscriptionIdentifiersAvailable', 'flag', P.connack, '3.2.2.3.12'],
  [42, 'sharedSubscriptionAvailable', 'flag', P.connack, '3.2.2.3.13'],
];

/** All rules sorted by identifier, which is the order in which the encoder writes properties. */
export const PROPERTY_RULES: readonly PropertyRule[] = ROWS.map(([id, name, encoding, scopes, section, details]) => ({
  id,
  name,
  encoding,
  scopes: scopes,
  section: `MQTT5 §${section}`,
  min: details?.min ?? 0,
  isRepeatable: details?.isRepeatable ?? false,
}));

/** The rules indexed by identifier, with undefined for unassigned identifiers. */
export const RULE_BY_ID: readonly (PropertyRule | undefined)[] = Array.from({ length: 43 }, (_, id) =>
  PROPERTY_RULES.find((rule) => rule.id === id),
);

for (const rule of PROPERTY_RULES)
  assert(RULE_BY_ID[rule.id] === rule, 'property identifiers must be unique', rule.name);
const isInOrder = PROPERTY_RULES.every(({ id }, i) => i === 0 || id > (PROPERTY_RULES[i - 1]?.id ?? 0));
assert(isInOrder, 'properties must be in encoding order');
/** The rules for each packet, sorted by identifier. */
export const RULES_BY_SCOPE: ReadonlyMap<PropertyScope, readonly PropertyRule[]> = new Map(
  Object.values(PropertyScope).map((scope) => [scope, PROPERTY_RULES.filter((rule) => (rule.scopes & scope) !== 0)]),
);
